import Foundation
import Repository
import Testing

import var TestSupport.productsUnderTest

/// The example of docs/guides/ENTITIES.md.
struct HubExampleTests {
  @Test("Commands reach a device from any node, and its alarm runs when its node is killed")
  func hub() throws {
    let script: URL = Checkout.current.root.appendingPathComponent("Tests/entities/hub.py")
    let program: URL = productsUnderTest.appendingPathComponent("example-hub")
    #expect(try Tool.output("python3", ["-B", script.path, program.path]).contains("hub: ok"))
    let source: String = try Checkout.current.text("Benchmarks/Examples/example-hub/Hub.swift").text
    #expect(source.count { $0 == "\n" } <= 100)
  }
}
