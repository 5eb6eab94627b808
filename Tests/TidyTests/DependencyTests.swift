import Foundation
import Repository
import Testing

/// Incremental builds are sound, and compile no more than they must: each target and product lists
/// exactly the modules whose code can be part of its own.
struct DependencyTests {
  /// What `swift package dump-package` prints, as far as it matters here.
  struct Manifest: Decodable {
    struct Dependency: Decodable {
      var byName: [Word]?
      /// The subject of a suite.
      var target: [Word]?
      /// A product of another package.
      var product: [Word]?

      var name: String? { (byName ?? target)?.first?.text }
    }

    /// A dependency is a list of its name and its condition.
    struct Word: Decodable {
      var text: String?

      init(from decoder: any Decoder) { text = try? String(from: decoder) }
    }

    struct Target: Decodable {
      var name: String
      var type: String
      var path: String?
      var exclude: [String]
      var dependencies: [Dependency]

      var listed: Set<String> { Set(dependencies.compactMap(\.name)) }
      var subjects: Set<String> { Set(dependencies.compactMap { $0.target?.first?.text }) }
      var folder: String { path ?? (type == "test" ? "Tests/" : "Sources/") + name }
    }

    struct Product: Decodable {
      var name: String
      var type: [String: [String]?]
      var targets: [String]
    }

    var targets: [Target]
    var products: [Product]
  }

  /// The manifest's targets, and what their files import.
  struct Graph {
    var targets: [String: Manifest.Target]
    var products: [String: Set<String>] = [:]
    var imports: [String: Set<String>] = [:]

    init(_ manifest: Manifest, files: [TextFile]) {
      targets = Dictionary(uniqueKeysWithValues: manifest.targets.map { ($0.name, $0) })
      for product in manifest.products where product.type["library"] == ["automatic"] {
        products[product.name] = Set(product.targets)
      }
      for target in manifest.targets {
        let own: [TextFile] = files.filter { file in
          file.path.hasPrefix(target.folder + "/")
            && !target.exclude.contains { file.path.hasPrefix("\(target.folder)/\($0)") }
        }
        if own.isEmpty { continue }
        let modules: [String] = own.flatMap(\.lines).compactMap(ImportTests.importedModule)
        imports[target.name] = Set(modules.map { $0.replacing("_", with: "-") })
      }
    }

    /// Programs that are only started, and the system's libraries, bring no code along.
    private func isModule(_ name: String) -> Bool {
      guard let type: String = targets[name]?.type, type != "system" else { return false }
      return type != "executable" || imports.values.contains { $0.contains(name) }
    }

    /// These modules and all below them.
    private func closure(of names: Set<String>) -> Set<String> {
      var found: Set<String> = []
      var pending: [String] = Array(names)
      while let name = pending.popLast() {
        guard isModule(name), !found.contains(name) else { continue }
        found.insert(name)
        pending += targets[name]?.listed ?? []
      }
      return found
    }

    /// Modules after whose change a target or a user's package would keep its stale code.
    var missing: [String] {
      var lists: [String: Set<String>] = targets.mapValues(\.listed)
      for (name, listed) in products { lists["the product \(name)"] = listed }
      return lists.flatMap { name, listed in
        closure(of: listed.union(imports[name] ?? [])).subtracting(listed)
          .map { "\(name) lacks \($0)" }
      }.sorted()
    }

    /// Modules whose change would compile a target again for nothing. The libraries for C are
    /// linked or loaded without an import.
    var needless: [String] {
      imports.flatMap { name, imported -> [String] in
        guard let target: Manifest.Target = targets[name] else { return [] }
        let libraries: Set<String> = target.listed.filter { $0.hasSuffix("C") }
        let used: Set<String> = closure(of: imported.union(target.subjects).union(libraries))
        return target.listed.filter(isModule).subtracting(used).map { "\(name) lists \($0)" }
      }.sorted()
    }

    /// Shipped modules whose change `script/test --changed` would test by no suite of their own.
    var untested: [String] {
      let subjects: Set<String> = Set(targets.values.flatMap(\.subjects))
      return targets.values.filter { $0.folder.hasPrefix("Sources/") }.map(\.name)
        .filter { !subjects.contains($0) }.sorted()
    }
  }

  private static let dump: Result<String, any Error> = Result {
    // With a folder of its own, SwiftPM doesn't wait for a build in the checkout.
    let scratch: URL = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
    defer { try? FileManager.default.removeItem(at: scratch) }
    let variables: [String] = ["-u", "ALOFT_TARGETS", "-u", "ALOFT_TIER", "ALOFT_STRICT=1"]
    let paths: [String] = ["--package-path", Checkout.current.root.path, "--scratch-path"]
    let command: [String] = ["swift", "package"] + paths + [scratch.path, "dump-package"]
    return try Tool.output("env", variables + command)
  }

  static let graph: Result<Graph, any Error> = Result {
    let manifest: Manifest = try JSONDecoder().decode(Manifest.self, from: Data(dump.get().utf8))
    return Graph(manifest, files: try Checkout.current.files([".swift"]))
  }

  @Test("Each target and product lists all modules below it, so that their changes compile it")
  func sound() throws {
    var graph: Graph = try Self.graph.get()
    #expect(graph.missing == [])
    graph.products["Aloft"]?.remove("AloftPool")
    graph.targets["AloftHTTP"]?.dependencies.removeAll { $0.name == "AloftEngine" }
    #expect(graph.missing == ["AloftHTTP lacks AloftEngine", "the product Aloft lacks AloftPool"])
  }

  @Test("No target depends on a module that it doesn't use")
  func lean() throws {
    var graph: Graph = try Self.graph.get()
    #expect(graph.needless == [])
    graph.imports["AloftEngineTests"]?.subtract(["AloftSim", "AloftSimRandom"])
    graph.targets["AloftEngineTests"]?.dependencies.removeAll { $0.name == "AloftSim" }
    #expect(graph.needless == ["AloftEngineTests lists AloftSimRandom"])
  }

  @Test("Each shipped module is the subject of a suite")
  func subjects() throws {
    var graph: Graph = try Self.graph.get()
    #expect(graph.untested == [])
    graph.targets["AloftPoolTests"] = nil
    #expect(graph.untested == ["AloftPool"])
  }

  @Test(
    "script/test --changed chooses what a file concerns",
    arguments: [
      ("Sources/Runtime/AloftPool/Deleted.swift", "AloftPoolTests"),
      ("Sources/MCP/AloftMCP/Server/ToolCall.swift", "AloftMCPTests"),
      ("Sources/MCP/AloftMCP/Foundation/A.swift", "AloftMCPTests ToolAuthorTests"),
      ("Sources/Runtime/Aloft/Aloft.docc/Aloft.md", "TidyTests"),
      ("Package.swift", "TidyTests"),
      ("include/aloft/pool.h", "AloftCTests AloftMCPCTests AloftNodeCTests"),
      ("Tests/c/errors.c", "AloftCTests AloftMCPCTests AloftNodeCTests"),
      ("Tests/AloftHTTPTests/Browser.swift", "AloftHTTPTests ChatClusterTests WebServiceTests"),
      ("Tests/AloftLeaseTests/PoolTests.swift", "AloftLeaseTests"),
      ("Tests/Support/ModelChecker/Model.swift", "AloftAtomicsModelTests AloftReadCacheModelTests"),
      ("Tests/Support/LoopsProbe/Main.swift", "loops-probe"),
      ("Benchmarks/aloft-bench/CoreWorkloads/Queue/Packer.swift", "AloftTests BenchTests"),
    ])
  func changed(path: String, targets: String) throws {
    let manifest: URL = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
    defer { try? FileManager.default.removeItem(at: manifest) }
    try Self.dump.get().write(to: manifest, atomically: false, encoding: .utf8)
    let script: String = #"cd "$0" && printf %s "$1" | python3 -B Tests/tools/changed.py "$2""#
    let words: [String] = ["-c", script, Checkout.current.root.path, path, manifest.path]
    #expect(try Tool.output("sh", words).hasPrefix(targets + "\n"))
  }
}
