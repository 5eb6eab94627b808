import AloftSystem
import AloftCluster
import Testing

/// Text files as people's editors save them: the same lines, or told to be no text.
struct PlainTextTests {
  private static let text = "name = ä\n\n  zone = b  \n"

  private static func wide(_ text: String, isBig: Bool) -> [UInt8] {
    text.utf16.flatMap { unit in
      let (high, low) = (UInt8(unit >> 8), UInt8(unit & 0xFF))
      return isBig ? [high, low] : [low, high]
    }
  }

  static let saved: [[UInt8]] = [
    Array(text.utf8), [0xEF, 0xBB, 0xBF] + Array(text.utf8),
    Array(text.replacing("\n", with: "\r\n").utf8), Array(text.replacing("\n", with: "\r").utf8),
    wide("\u{FEFF}" + text, isBig: false), wide("\u{FEFF}" + text, isBig: true),
    wide(text, isBig: false), wide(text, isBig: true),
  ]

  @Test("Byte-order marks, UTF-16 and line ends make no difference", arguments: 0..<8)
  func forms(index: Int) throws {
    let read = try #require(PlainText(Self.saved[index]))
    #expect(read.lines.map(\.text) == ["name = ä", "", "zone = b"])
    #expect(read.lines.map(\.number) == [1, 2, 3])
    #expect(read.isWide == (index >= 4))
  }

  @Test("A line in another code page is known to be one, and the others are read")
  func codePage() throws {
    let read = try #require(PlainText(Array("# f".utf8) + [0xFC] + Array("r\na = b".utf8)))
    #expect(read.lines.map(\.text) == [nil, "a = b"])
  }

  @Test(
    "What no editor writes is no text",
    arguments: [[0, 1, 2, 3], [0x61, 0x62, 0, 0x63, 0x64], [0x7F, 0x45], [0xFF, 0xFE, 0, 0xD8]])
  func binary(bytes: [UInt8]) { #expect(PlainText(bytes) == nil) }
}
