import Foundation
import Repository
import Testing

/// `script/measure instructions` counts the guides' own text, so a sample and its count can't drift
/// apart.
struct SampleCountTests {
  private struct Quotation: Equatable {
    let document: String
    let code: String
  }

  /// The guides of which the probe quotes nothing, and why.
  private static let uncounted: [String: String] = [
    "BACKPRESSURE.md": "its sample waits for a full mailbox",
    "SHUTDOWN.md": "its samples run once in a process",
    "THREADS.md": "its samples wait for other threads",
    "TUNING.md": "the bench measures its packer",
  ]

  /// Without white space, because the formatter breaks lines at other places.
  private static func squeezed(_ code: some StringProtocol) -> String {
    String(code.filter { !$0.isWhitespace })
  }

  private static func quotations(in file: TextFile) -> [Quotation] {
    file.text.components(separatedBy: "// From ").dropFirst().compactMap { part in
      let document: Substring = part.prefix { $0 != ":" }
      guard document.hasSuffix(".md") else { return nil }
      let rest: Substring = part.dropFirst(document.count + 1)
      let code: String = rest.components(separatedBy: "// End.")[0]
      return Quotation(document: String(document), code: squeezed(code))
    }
  }

  private static func quotations() throws -> [Quotation] {
    try Checkout.current.files([".swift"], in: ["Tests/Support/GuideProbe"]).flatMap(quotations)
  }

  @Test("What the probe quotes is in a sample of that document")
  func quotationsAreCurrent() throws {
    for quotation in try Self.quotations() {
      let document: TextFile = try Checkout.current.text(quotation.document)
      let samples: [String] = DocumentTests.blocks("swift", in: document).map(Self.squeezed)
      #expect(samples.contains { $0.contains(quotation.code) }, "\(quotation)")
    }
  }

  @Test("Each guide with a sample is quoted, or has a reason")
  func guidesAreQuoted() throws {
    let quoted: Set<String> = Set(try Self.quotations().map(\.document))
    for guide in try Checkout.current.files([".md"], in: ["docs/guides"])
    where !DocumentTests.blocks("swift", in: guide).isEmpty {
      let hasReason: Bool =
        Self.uncounted[String(guide.path.dropFirst("docs/guides/".count))] != nil
      #expect(quoted.contains(guide.path) != hasReason, "\(guide.path)")
    }
  }

  @Test("The check reads quotations as they are written")
  func seeded() {
    let file = TextFile("A.swift", "a\n  // From docs/B.md:\n  b(c,\n    d)\n  // End.\ne\n")
    #expect(Self.quotations(in: file) == [Quotation(document: "docs/B.md", code: "b(c,d)")])
  }
}
