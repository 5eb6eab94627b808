// What the gateway reads of files, servers and other gateways, with seeded random input.
import AloftAtomics
import AloftMCP
import AloftSystem
import Testing
import aloft_mcp

@Suite struct GatewayParserTests {
  private func text(_ pieces: [String], upTo count: UInt64, _ random: inout SplitMix64) -> String {
    (0..<random.next() % count).map { _ in pieces[Int(random.next() >> 8) % pieces.count] }.joined()
  }

  @Test("Arguments survive comments and commas, and no damage makes a reader crash")
  func files() throws {
    let pieces: [String] = [
      "/", "*", "\\", "\"", ",", "]", "}", "\n", "é", "\u{301}", "=", "'", "a",
    ]
    let damage: [String] = pieces + ["${", "env:", "input:", ":-", "{", #""id":"#, #""result":"#]
    let variables = Variables(environment: ["a": "${a}"], workspace: "/project")
    var random = SplitMix64(seed: 1)
    func read(_ bytes: [UInt8]) throws -> ServerFile? {
      try PlainText(String(decoding: bytes, as: UTF8.self)).map {
        try ServerFile(CommentedJSON.read($0, from: ""), from: "", variables)
      }
    }
    for _ in 0..<1_500 {
      let word: String = text(pieces, upTo: 8, &random)
      let gap: String = text([" ", "// \"]\r\n", "/*/ \",\n*/"], upTo: 3, &random)
      let entry = #"{"command":"${a}","args":[\#(gap)\#(word.json.text)\#(gap),\#(gap)]}"#
      var bytes = Array(#"{"servers":{"s":\#(entry),}}\#(gap)"#.utf8)
      #expect(try read(bytes)?.servers.map(\.words) == [["${a}", word]])
      let noise: String = text(damage, upTo: 10, &random)
      bytes.insert(contentsOf: noise.utf8, at: Int(random.next() >> 8) % bytes.count)
      _ = try? read(bytes)
      _ = try? variables.text(JSONScanner.check(noise.json.bytes), "")
      _ = try? PlainText("a=\(noise)").map { try EnvironmentFile.read($0, from: "") }
      _ = (MendedLine.request(head: bytes, tail: bytes), RelayedCall(bytes[...]), RateLimit(noise))
    }
  }

  @Test("Lines are the same however the bytes arrive")
  func lines() {
    var random = SplitMix64(seed: 2)
    for _ in 0..<200 {
      let all = Array(
        text(["\n", "a", String(repeating: "xyz", count: 60)], upTo: 30, &random).utf8)
      let expected: [LineSplitter.Line] = all.split(separator: 0x0A).map {
        $0.count > 300
          ? .overlong(head: Array($0.prefix(200)), tail: $0.suffix(200)) : .whole(Array($0))
      }
      var (splitter, rest) = (LineSplitter(bytesMax: 300), all[...])
      var found: [LineSplitter.Line] = []
      while !rest.isEmpty {
        let part = Array(rest.prefix(Int(random.next() % 400)))
        rest.removeFirst(part.count)
        found += splitter.split(part.span.bytes)
      }
      if let last = splitter.finish() { found.append(last) }
      #expect(found == expected)
    }
  }

  @Test("Patterns match as regular expressions do")
  func patterns() throws {
    var random = SplitMix64(seed: 3)
    for _ in 0..<1_000 {
      let pattern: String = text(["a", "b", "*"], upTo: 6, &random)
      let name: String = text(["a", "b"], upTo: 6, &random)
      let match = try Regex(pattern.replacing("*", with: ".*")).wholeMatch(in: name)
      #expect(Policy.matches(pattern, name) == (match != nil), "\(pattern) \(name)")
    }
  }

  @Test("A rate limit allows its count at once, and then refills evenly")
  func rate() throws {
    let limit = try #require(RateLimit("3/min"))
    var bucket: Duration = .zero
    let waits: [Duration?] = [0, 0, 0, 5, 20, 20].map { limit.take(&bucket, now: .seconds($0)) }
    #expect(waits == [nil, nil, nil, .seconds(15), nil, .seconds(20)])
  }
}
