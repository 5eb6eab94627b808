import Repository
import Testing

/// Package.swift stays one that others can depend on, and knows every top-level entry.
struct ManifestTests {
  /// Libraries and the programs that are installed get SwiftPM's own flags. Other flags are in
  /// two settings that save the compiler's time, for targets that the manifest lists after those.
  static func unsafe(_ file: TextFile) -> [Offence] {
    let names = ["unoptimised", "ownIndex"]
    let allowed = names.flatMap { name in
      file.lines.indices.drop { file.lines[$0] != "let \(name): [SwiftSetting] = [" }
        .prefix { file.lines[$0] != "]" }
    }
    let shipped = file.lines.indices.drop { file.lines[$0] != "// MARK: Tier runtime" }
      .prefix { file.lines[$0] != "// MARK: Benchmarks" }
    return file.lines.indices.filter { index in
      let line = file.lines[index]
      return line.contains("unsafeFlags") && !allowed.contains(index)
        || names.contains { line.contains($0) } && shipped.contains(index)
    }.map { file.offence(line: $0, "unsafe flags") }
  }

  /// Entries at the top that the target whose path is "." neither uses nor leaves out.
  static func unlisted(_ file: TextFile, entries: [String]) -> [Offence] {
    // Its headers and sources, what SwiftPM knows by itself, and one level down for CSources.
    let used = ["CSources", "include", "Package.swift", "Package.resolved"]
    return entries.filter { !$0.hasPrefix(".") && !used.contains($0) }
      .filter { !file.text.contains("\"\($0)\"") }
      .map { Offence(place: file.path, what: "\($0) is not in the exclude list of CAloft") }
  }

  @Test("No library or installed program has unsafe flags")
  func flags() throws {
    let manifest = try Checkout.current.text("Package.swift")
    let offences = Self.unsafe(manifest)
    for word in ["unoptimised", "ownIndex", "unsafeFlags"] {
      let seeded = manifest.text.replacing(#"module("AloftSystem""#, with: word)
      #expect(Self.unsafe(TextFile("Package.swift", seeded)).count == offences.count + 1)
    }
    #expect(offences.isEmpty, "\(offences.list)")
  }

  /// A newer compiler's warnings would else be errors to users of the package.
  static func strictness(_ file: TextFile) -> [Offence] {
    file.lines.indices.filter { file.lines[$0].contains("treatAllWarnings") }
      .filter { !file.lines[$0].contains("isOwnBuild ?") }
      .map { file.offence(line: $0, "warnings are errors to everybody") }
  }

  @Test("Warnings are errors in the project's own builds alone")
  func warnings() throws {
    let manifest = try Checkout.current.text("Package.swift")
    #expect(Self.strictness(manifest).isEmpty, "\(Self.strictness(manifest).list)")
    #expect(manifest.text.contains("let isOwnBuild = Context.environment[\"ALOFT_STRICT\"] != nil"))
    let seeded = TextFile("Package.swift", "swiftSettings: [.treatAllWarnings(as: .error)]\n")
    #expect(Self.strictness(seeded).count == 1)
  }

  @Test("The target that lies at the top leaves every other entry out")
  func entries() throws {
    let checkout = Checkout.current
    let tops = Set(checkout.paths.compactMap { $0.split(separator: "/").first.map(String.init) })
    let offences = Self.unlisted(try checkout.text("Package.swift"), entries: tops.sorted())
    #expect(offences.isEmpty, "\(offences.list)")
  }

  @Test("The checks see unsafe flags and a new entry")
  func seeded() {
    let manifest = TextFile("Package.swift", ".unsafeFlags([\"-O\"])\nexclude: [\"docs\"]\n")
    #expect(Self.unsafe(manifest).count == 1)
    #expect(Self.unlisted(manifest, entries: ["docs", "new", ".ci"]).count == 1)
  }
}
