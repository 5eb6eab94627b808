import AloftSystem
import AloftCluster
import Testing

/// Text files as people's editors save them: the same lines, or told to be no text.
struct PlainTextTests {
  private static let text = "name = ä\n\n  zone = b  \n"

  @Test(
    "A byte-order mark and line ends make no difference",
    arguments: [
      text, "\u{FEFF}" + text, text.replacing("\n", with: "\r\n"), text.replacing("\n", with: "\r"),
      text + "\u{1A}",
    ])
  func forms(saved: String) throws {
    let read = try #require(PlainText(saved))
    #expect(read.lines.map(\.text) == ["name = ä", "", "zone = b"])
    #expect(read.lines.map(\.number) == [1, 2, 3])
  }

  @Test("What no editor writes is no text", arguments: ["\0\u{1}", "ab\0cd", "\u{7F}E"])
  func binary(text: String) { #expect(PlainText(text) == nil) }
}
