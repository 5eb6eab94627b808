import Foundation
import Repository
import Testing

import var TestSupport.productsUnderTest

/// The shop of docs/guides/ENTITIES.md.
struct ShopExampleTests {
  private let program: String = productsUnderTest.appendingPathComponent("example-shop").path

  @Test("Its saga holds without a node, and both are short")
  func saga() throws {
    #expect(try Tool.output(program, []).contains("the saga holds"))
    for (file, most) in [("Entities", 70), ("Saga", 20)] {
      let path: String = "Benchmarks/Examples/example-shop/\(file).swift"
      let text: String = try Checkout.current.text(path).text
      let lines: [Substring] = text.split(separator: "\n", omittingEmptySubsequences: false)
      #expect(lines.dropLast().drop { !$0.hasPrefix("///") }.count <= most)
    }
  }

  @Test("A node sells its seats, and charges each order once")
  func sale() throws {
    let data: URL = FileManager.default.temporaryDirectory.appending(path: "aloft-\(UUID())")
    defer { try? FileManager.default.removeItem(at: data) }
    let output: String = try Tool.output(program, [data.path])
    let facts: [String] = ["ann: confirmed", "bo: lapsed", "cy: confirmed", "di: soldOut"]
    for fact in facts + ["free seats: 0", "charges: 2"] {
      #expect(output.contains(fact), "\(output)")
    }
  }
}
