import AloftNode
import Foundation
import NodeSupport
import Testing

import var TestSupport.testStore

/// What one command prints of a name, the others take.
@Suite(.serialized, .enabled(if: testStore == nil))
struct ListedNameStories {
  private struct Keeper: EntityHandler {
    func received(_ entity: Entity, _ message: [UInt8]) throws -> [UInt8] {
      try entity.save(message)
      return []
    }
  }

  private static let names: [String] = [
    "Ann Lee", #"Ann\u{20}Lee"#, #"\"#, #"\u{"#, "-5", "--json", "-", "error:", "two\nlines", "\0",
    #"CORP\tom"#, "\u{1B}[2J", "\u{301}x", "\u{10FFFF}", String(repeating: " ", count: 200),
  ]

  @Test("Entities and members are shown and changed by their listed names, whatever those are")
  func listedNames() async throws {
    let files: NodeFiles = try NodeFiles(key: String(decoding: TestNode.key, as: UTF8.self))
    let host: TestNode = try await TestNode("error:", seeds: [], data: files.data("host"))
    let kept: Entities = try await host.node.entities(
      "error:", options: EntityOptions(durability: .durable)
    ) { _ in Keeper() }
    for (number, name) in Self.names.enumerated() { try await kept[name].call("\(number)") }
    // Escaped, its state has more bytes than a connection may queue.
    let large: [UInt8] = .init(repeating: UInt8(ascii: " "), count: 500_000)
    try await kept["large"].call(large)
    let seed: String = "\(await host.node.address)"
    let node: NodeProgram = try NodeProgram("b", files, seeds: [seed], ["--weight", "0"])
    #expect(try node.ask("entities", "show", "error:", "large").utf8.count > 6 * large.count)
    try node.ask("entities", "remove", "error:", "large")
    #expect(try node.ask("entities", "show", "error:", "Ann Lee").hasPrefix("state 0\n"))
    try node.ask("entities", "show", "error:", #"CORP\tom"#)

    let json: Data = Data(try node.ask("entities", "list", "--json").utf8)
    let sorted: [String] = Self.names.sorted()
    #expect(
      try JSONDecoder().decode([[String: String]].self, from: json).map { $0["name"] } == sorted)
    let lines: [Substring] = try node.ask("entities", "list").split(separator: "\n")
    try #require(lines.count == sorted.count)
    for (line, name) in zip(lines, sorted) {
      let words: [String] = line.unicodeScalars.split(separator: " ").map { String($0) }
      let number: Int = try #require(Self.names.firstIndex(of: name))
      #expect(try node.ask("entities", "show", words[0], words[1]).hasPrefix("state \(number)\n"))
      #expect(try node.ask("entities", "remove", words[0], words[1]) == "done")
    }
    #expect(try await kept.list().isEmpty)

    let member: String = String(try node.ask("slots").prefix { $0 != " " })
    try await eventually("it is found") { (try? node.ask("undrain", member)) == "done" }
    await host.end()
  }
}
