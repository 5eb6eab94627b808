import Foundation
import Repository
import Testing

/// A tier can be built and tested before the higher ones, and the runtime without other packages.
struct TierTests {
  private typealias Manifest = DependencyTests.Manifest

  private static let tiers: [String] = ["runtime", "cluster", "rest"]

  /// The targets that the manifest declares in a tier. They are read from its text, because SwiftPM
  /// refuses to print a tier that needs a higher one.
  private static func members(of tier: String, in manifest: TextFile) -> Set<String> {
    let lines: ArraySlice<Substring> = manifest.lines
      .drop { $0 != "// MARK: Tier \(tier)" }.prefix { !$0.hasPrefix("let \(tier)Tier: ") }
    let code: String = lines.map(\.trimmed).filter { !$0.hasPrefix("//") }.joined()
    let declaration: Regex<(Substring, Substring)> =
      /(?:\(name: |(?:module|cModule|program|cProgram|suite|support|probe|example)\()"([^"]+)/
    return Set(code.matches(of: declaration).map { String($0.output.1) })
  }

  private static func offences(of targets: [String: Manifest.Target], in manifest: TextFile)
    -> [String]
  {
    let lists: [Set<String>] = tiers.dropLast().map { members(of: $0, in: manifest) }
    func rank(_ name: String) -> Int { lists.firstIndex { $0.contains(name) } ?? lists.count }
    var found: [String] = lists.joined().filter { targets[$0] == nil }.map { "\($0) is no target" }
    for (name, target) in targets {
      for needed in target.listed where rank(needed) > rank(name) {
        found.append("\(name) (\(tiers[rank(name)])) needs \(needed) (\(tiers[rank(needed)]))")
      }
      for product in target.dependencies.compactMap({ $0.product?.first?.text })
      where rank(name) == 0 {
        found.append("\(name) (runtime) needs \(product) of another package")
      }
    }
    return found.sorted()
  }

  @Test("No target depends on a higher tier")
  func ordered() throws {
    let manifest: TextFile = try Checkout.current.text("Package.swift")
    let targets: [String: Manifest.Target] = try DependencyTests.graph.get().targets
    #expect(Self.offences(of: targets, in: manifest) == [])
  }

  @Test("The check sees a higher tier, another package, and a name that is no target")
  func seeded() throws {
    let manifest: TextFile = try Checkout.current.text("Package.swift")
    var targets: [String: Manifest.Target] = try DependencyTests.graph.get().targets
    func lend(_ dependency: String, of lender: String, to name: String) {
      let lent: [Manifest.Dependency]? = targets[lender]?.dependencies.filter {
        ($0.name ?? $0.product?.first?.text) == dependency
      }
      targets[name]?.dependencies += lent ?? []
    }
    lend("AloftNode", of: "AloftService", to: "AloftHTTPTests")
    lend("AloftMCPCore", of: "AloftNodeMCP", to: "aloft-node")
    lend("Logging", of: "AloftService", to: "Aloft")
    targets["AloftPoolTests"] = nil
    #expect(
      Self.offences(of: targets, in: manifest) == [
        "Aloft (runtime) needs Logging of another package",
        "AloftHTTPTests (runtime) needs AloftNode (cluster)", "AloftPoolTests is no target",
        "aloft-node (cluster) needs AloftMCPCore (rest)",
      ])
  }
}
