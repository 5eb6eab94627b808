import Repository
import Testing

/// Tables that lead through the code, of functions and the files where they are, still lead there.
struct TableTests {
  /// The columns of a table that name files, and what is in them.
  private struct Columns {
    let file: Int
    let names: Int

    init?(header: Substring) {
      let cells = TableTests.cells(header)
      guard let file = cells.firstIndex(of: "file"),
        let names = cells.firstIndex(where: { $0 == "functions" || $0 == "place" })
      else { return nil }
      (self.file, self.names) = (file, names)
    }
  }

  private static func cells(_ row: Substring) -> [String] {
    row.dropFirst().split(separator: "|", omittingEmptySubsequences: false).map(\.trimmed)
  }

  /// What a cell has in code voice.
  private static func code(_ cell: String) -> [Substring] {
    cell.split(separator: "`", omittingEmptySubsequences: false).enumerated()
      .filter { $0.offset % 2 == 1 }.map(\.element)
  }

  /// The name of a function or type, without those around it and without its arguments.
  private static func bare(_ name: Substring) -> Substring {
    name.prefix { $0 != "(" }.split(separator: ".").last ?? ""
  }

  /// Names that none of the files beside them has. A cell that names no file means the row above.
  static func missing(in page: TextFile, among files: [TextFile]) -> [Offence] {
    var columns: Columns?
    var beside: [TextFile] = []
    var found: [Offence] = []
    for (index, line) in page.lines.enumerated() {
      guard line.hasPrefix("|") else {
        columns = nil
        continue
      }
      guard let columns else {
        columns = Columns(header: line)
        continue
      }
      let cells = cells(line)
      guard cells.count > max(columns.file, columns.names) else { continue }
      let named = code(cells[columns.file])
      if !named.isEmpty {
        beside = files.filter { file in
          named.contains { file.path == $0 || file.path.hasSuffix("/" + $0) }
        }
      }
      guard !beside.isEmpty else { continue }
      for name in code(cells[columns.names]).map(bare)
      where !beside.contains(where: { $0.text.contains(name) }) {
        found.append(page.offence(line: index, "\(name) isn't in \(beside[0].path)"))
      }
    }
    return found
  }

  @Test("Functions that a document's table names are in the files that it names")
  func functions() throws {
    let files = try Checkout.current.files([".swift", ".c", ".h"])
    let offences = try Checkout.current.files([".md"], in: ["docs"])
      .flatMap { Self.missing(in: $0, among: files) }
    #expect(offences.isEmpty, "\(offences.list)")
  }

  @Test("The check sees a function that has another name now")
  func seeded() {
    let page = TextFile(
      "docs/A.md",
      """
      | step | functions | file |
      |---|---|---|
      | a | `A.first`, `second(of:)` | `Sources/A.swift` |
      | b | `third` | |
      | c | `third` | `B.swift` |
      """)
    let files = [
      TextFile("Sources/A.swift", "func first() {}\nfunc second(of: Int) {}\n"),
      TextFile("Sources/B.swift", "func third() {}\n"),
    ]
    #expect(Self.missing(in: page, among: files).map(\.place) == ["docs/A.md:4"])
  }
}
