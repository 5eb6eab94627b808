import Repository
import Testing

/// The table of folders in ARCHITECTURE.md agrees with the manifest.
struct ArchitectureTests {
  private typealias Target = DependencyTests.Manifest.Target

  /// The folder of each target that ships, with the target's name.
  private static func declared(among targets: [Target]) -> [String] {
    targets.compactMap { target in
      let parts: [Substring] = target.folder.split(separator: "/")
      if parts[0] == "Sources" { return "Sources/\(parts[1]) \(target.name)" }
      return parts[0] == "CSources" || parts[0] == "." ? "CSources \(target.name)" : nil
    }
  }

  /// The same, from the table's first and last columns.
  private static func shown(in page: TextFile) -> [String] {
    let rows: ArraySlice<Substring> = page.lines.drop { !$0.hasPrefix("| folder |") }
      .prefix { $0.hasPrefix("|") }.dropFirst(2)
    return rows.flatMap { row -> [String] in
      let cells: [[Substring]] = row.split(separator: "|").map { cell in
        cell.matches(of: /`([^`]+)`/).map(\.output.1)
      }
      return (cells.last ?? []).map { "\(cells[0].joined()) \($0)" }
    }
  }

  @Test("The table of the architecture shows each module once, in its folder")
  func modules() throws {
    let page: TextFile = try Checkout.current.text("docs/internals/ARCHITECTURE.md")
    let targets: [Target] = Array(try DependencyTests.graph.get().targets.values)
    let declared: [String] = Self.declared(among: targets).sorted()
    #expect(declared.contains("Sources/Runtime AloftEngine"))
    #expect(Self.shown(in: page).sorted() == declared)
  }
}
