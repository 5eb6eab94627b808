import Repository
import Testing

/// Each shipped module imports what is allowed here, and nothing else. SwiftPM holds modules to
/// their declared dependencies; this also holds the system's modules, and the manifest.
struct ImportTests {
  private static let logic: Set = [
    "AloftHTTPCodec", "AloftRegistry", "AloftPool", "AloftQueue", "AloftRaft", "AloftSession",
    "AloftSupervision", "AloftMembership",
  ]
  private static let belowEngine: Set = logic.union(["AloftAtomics"])
  private static let belowWings = belowEngine.union(["AloftEngine"])
  private static let wings: Set = ["AloftUV", "AloftSim", "AloftCluster"]
  private static let simulators: Set = [
    "AloftClusterSim", "AloftJournalSim", "AloftSim", "AloftSimRandom",
  ]
  private static let nodeParts: Set = ["AloftClientCore", "AloftLinks", "AloftLog"]
  private static let node = belowWings.union(system).union(nodeParts).union(["AloftCluster"])
  private static let system: Set = ["AloftSystem", "Synchronization"]
  private static let http: Set = ["Aloft", "AloftHTTP", "AloftHTTPCodec"]
  private static let tools = system.union(["Aloft", "AloftHTTP", "AloftMCP"])

  private static let gateway: Set<String> = tools.union([
    "AloftNode", "AloftNodeMCP", "NodeCommands", "AloftTLS", "ArgumentParser",
    "AloftFigures", "AloftOperations", "CAloftLoop", "UnixSignals", "AloftJWT", "CCurl",
    "AloftHTTPCodec",
  ])
  private static let nodeProgram: Set<String> = system.union(nodeParts).union([
    "Aloft", "AloftAtomics", "AloftCluster", "AloftMembership", "AloftNode", "AloftOperations",
    "AloftPostgres", "ArgumentParser", "CAloft", "FoundationEssentials", "AloftHTTP",
    "AloftHTTPCodec", "AloftSession", "AloftTLS",
  ])

  private static let toolsForC: Set<String> = system.union([
    "Aloft", "AloftAtomics", "AloftC", "AloftEngine", "AloftHTTP", "AloftMCPCore", "CAloft",
  ])

  /// What Swift programs get on top of the tool server's core, by folder.
  private static let toolExtras: [String: Set<String>] = [
    "AloftMCP/Foundation": [
      "AloftAtomics", "AloftMCPCore", "FoundationEssentials", "Synchronization",
    ],
    "AloftJWT": ["COpenSSL", "FoundationEssentials", "Synchronization"],
    "AloftMCPHTTPTypes": ["AloftHTTP", "AloftMCP", "HTTPTypes"],
    "AloftMCPTelemetry": ["AloftMCP", "AloftSystem", "Logging", "Metrics", "Tracing"],
  ]

  /// Tools on a cluster, for C.
  private static let clusterTools: Set<String> = [
    "Aloft", "AloftC", "AloftMCPC", "AloftMCPCore", "AloftNode", "AloftNodeC", "AloftNodeMCP",
    "CAloft",
  ]

  /// Nil for a module without a list.
  static func allowed(_ module: Substring) -> Set<String>? {
    switch module {
    case "AloftAtomics": system.union(["CAloftSystem"])
    case "AloftSystem": ["CAloftSystem", "Glibc"]
    // Sessions are owned by what the membership says owns their slots.
    case "AloftSession": ["AloftAtomics", "AloftMembership"]
    // Members, their roles and what becomes of proposals are the membership's words.
    case "AloftRaft": ["AloftMembership", "CAloftSystem"]
    case "AloftHTTPCodec": ["CAloftSystem"]
    case "AloftJSONCodec": ["AloftAtomics", "AloftHTTPCodec", "Synchronization"]
    // No C, no clock, no socket, no random source, and not each other.
    case let name where logic.contains(String(name)): ["AloftAtomics", "Synchronization"]
    case "AloftEngine": belowEngine.union(system)
    case "AloftTLSSession": ["AloftEngine", "AloftSystem", "COpenSSL"]
    case "AloftUV": belowWings.union(system).union(["CAloftLoop", "Dispatch"])
    case "AloftSimRandom": ["AloftAtomics"]
    case "AloftSim": system.union(["AloftAtomics", "AloftEngine", "AloftSimRandom"])
    case "AloftClusterSim": ["AloftAtomics", "AloftMembership", "AloftRaft", "AloftSimRandom"]
    case "AloftJournalSim": ["AloftMembership", "AloftSession"]
    case "AloftNodeSim": node.union(simulators).union(["AloftPostgres"])
    case "aloft-sim":
      [
        "AloftClusterSim", "AloftNodeSim", "AloftRaft", "AloftSession", "AloftSystem",
        "ArgumentParser",
      ]
    case "AloftPostgres": system.union(["AloftMembership", "AloftSession"])
    case "AloftLinks":
      belowWings.union(system).union(["AloftTLSSession", "COpenSSL"])
    case "AloftLog": belowWings.union(system).union(["CAloftSystem"])
    case "AloftClientCore":
      belowWings.union(system).union(["AloftLinks", "AloftTLSSession", "COpenSSL"])
    case "AloftCluster": node.union(["AloftPostgres", "CAloftVersion"])
    default: allowedAtRim(module)
    }
  }

  private static func allowedAtRim(_ module: Substring) -> Set<String>? {
    switch module {
    case "Aloft": belowWings.union(wings).union(system).union(["AloftFigures", "Builtin"])
    case "AloftHTTP": system.union(["Aloft", "AloftAtomics", "AloftEngine", "AloftHTTPCodec"])
    case "AloftDeflate": system.union(["AloftHTTP", "AloftHTTPCodec", "CZlib"])
    case "AloftTLS":
      system.union([
        "Aloft", "AloftAtomics", "AloftEngine", "AloftTLSSession",
        "COpenSSL",
      ])
    case "AloftTracing": ["Aloft", "AloftNode", "Instrumentation", "Tracing"]
    case "AloftConfiguration": ["Aloft", "AloftLinks", "AloftNode", "AloftSystem", "Configuration"]
    case "AloftFigures": belowWings
    case "AloftOperations":
      system.union(nodeParts).union([
        "Aloft", "AloftAtomics", "AloftCluster", "AloftFigures", "AloftHTTPCodec", "AloftNode",
        "AloftHTTP", "AloftJSONCodec", "AloftSession",
      ])
    // For those without a cluster: nothing that needs OpenSSL.
    case "AloftRuntimeService":
      ["Aloft", "AloftFigures", "Logging", "Metrics", "ServiceLifecycle"]
    // Dispatch for the threads that tools run on.
    case "AloftMCP": system.union(http).union(["AloftAtomics", "AloftJSONCodec", "Dispatch"])
    case "AloftNodeMCP":
      system.union(["AloftAtomics", "AloftMCPCore", "AloftNode", "AloftSession"])
    case "aloft-mcp": gateway
    // Foundation's types are allowed in these alone, which nothing else imports.
    case "AloftJSON": http.union(["AloftJSONCodec", "FoundationEssentials"])
    case "AloftNodeJSON":
      [
        "Aloft", "AloftAtomics", "AloftCluster", "AloftJSON", "AloftJSONCodec", "AloftMembership",
        "AloftNode", "AloftSessionClient", "FoundationEssentials", "Synchronization",
      ]
    case "AloftService":
      [
        "Aloft", "AloftNode", "AloftOperations", "AloftRuntimeService", "Logging", "Metrics",
        "ServiceLifecycle", "Synchronization",
      ]
    case "aloft-node": ["NodeCommands"]
    case "NodeCommands": nodeProgram
    case "AloftNode": node.union(["Aloft"])
    case "AloftSessionClient": belowWings.union(system).union(["Aloft", "AloftClientCore"])
    // CUV for the type alone: an application hands us its own `uv_loop_t`.
    case "AloftC": belowWings.union(wings).union(system).union(http).union(["CAloft", "CUV"])
    case "AloftTLSC": ["Aloft", "AloftC", "AloftEngine", "AloftTLS", "CAloft"]
    case "AloftMCPC": toolsForC
    case "AloftNodeMCPC": clusterTools
    case "AloftDistributed": ["Aloft", "AloftNode", "Distributed", "Synchronization"]
    case "AloftNodeC": node.union(http).union(["AloftC", "AloftTopicStream", "CAloft"])
    case "AloftTopicStream": node.union(http)
    case "AloftNodeHTTP": http.union(["AloftCluster", "AloftNode", "AloftTopicStream"])
    default: nil
    }
  }

  static func forbidden(_ file: TextFile) -> [Offence] {
    let folders = file.path.split(separator: "/")
    guard folders.count > 3, folders[0] == "Sources" else { return [] }
    let folder: String = folders.dropFirst(2).dropLast().joined(separator: "/")
    guard let allowed = toolExtras[folder] ?? allowed(folders[2]) else {
      return [file.offence(line: 0, "\(folders[2]) has no list; give it one in ImportTests")]
    }
    return file.lines.indices.compactMap { index in
      guard let module = importedModule(file.lines[index]), !allowed.contains(module) else {
        return nil
      }
      return file.offence(line: index, "\(folders[2]) imports \(module)")
    }
  }

  /// The module that a line imports: the `Module` of `@_spi(X) package import struct Module.Type`.
  static func importedModule(_ line: Substring) -> String? {
    guard line.has("import ") else { return nil }
    let words = line.split(separator: " ")
    let access = ["public", "package", "internal", "private", "fileprivate"]
    guard let at = words.firstIndex(of: "import"), at + 1 < words.count,
      words[..<at].allSatisfy({ $0.hasPrefix("@") || access.contains(String($0)) })
    else { return nil }
    let kinds = ["struct", "class", "enum", "protocol", "func", "var", "let", "typealias"]
    let name = words[(at + 1)...].first { !kinds.contains(String($0)) }
    return name?.split(separator: ".").first.map(String.init)
  }

  private static let impure = [
    "ContinuousClock", "SuspendingClock", ".random(", "RandomNumberGenerator", "Thread", "Task",
  ]

  /// Logic is handed time and randomness.
  static func impure(_ file: TextFile) -> [Offence] {
    guard logic.contains(where: { file.path.contains("/\($0)/") }) else { return [] }
    return file.lines.indices.compactMap { index in
      guard impure.contains(where: file.lines[index].has) else { return nil }
      // A message is freed on any thread, and its `deinit` can't be handed that thread's pool.
      let line = file.lines[index].replacing("ThreadLocal.messagePool", with: "")
      guard !line.trimmed.hasPrefix("//"), let word = impure.first(where: { line.contains($0) })
      else { return nil }
      return file.offence(line: index, "logic uses \(word)")
    }
  }

  @Test("Shipped modules import what is allowed: no Foundation, and no driver another one")
  func imports() throws {
    let files = try Checkout.current.files([".swift"], in: ["Sources"])
    let offences = files.flatMap(Self.forbidden) + files.flatMap(Self.impure)
    #expect(!files.isEmpty)
    #expect(offences.isEmpty, "\(offences.list)")
  }

  @Test("No test imports XCTest, whose tests script/test leaves out")
  func framework() throws {
    for file in try Checkout.current.files([".swift"], in: ["Tests"]) {
      #expect(!file.lines.contains("import XCTest"), "\(file.path)")
    }
  }

  @Test("No test needs a module that is compiled for testing, as the release build's are not")
  func testable() throws {
    for file in try Checkout.current.files([".swift"], in: ["Tests"]) {
      #expect(!file.lines.contains { $0.hasPrefix("@testable") }, "\(file.path)")
    }
  }

  /// All modules that one imports, and those that they import.
  static func closure(of module: String, in files: [TextFile]) -> Set<String> {
    var (found, left) = (Set<String>(), [module])
    while let next = left.popLast() {
      guard found.insert(next).inserted else { continue }
      for file in files where file.path.contains("/\(next)/") {
        left += file.lines.compactMap(importedModule)
      }
    }
    return found
  }

  @Test("Who has no cluster needs no OpenSSL")
  func withoutCluster() throws {
    let files = try Checkout.current.files([".swift"], in: ["Sources"])
    for module in ["Aloft", "AloftHTTP", "AloftJSON", "AloftRuntimeService"] {
      let all = Self.closure(of: module, in: files)
      #expect(all.contains("CAloftLoop") && all.isDisjoint(with: ["COpenSSL"]))
    }
    #expect(Self.closure(of: "AloftService", in: files).contains("COpenSSL"))
  }

  @Test("A client of sessions links no log engine")
  func withoutLog() throws {
    let files = try Checkout.current.files([".swift"], in: ["Sources"])
    let log: Set = ["AloftLog", "AloftPostgres", "AloftRaft"]
    #expect(Self.closure(of: "AloftSessionClient", in: files).isDisjoint(with: log))
    #expect(Self.closure(of: "AloftNode", in: files).isSuperset(of: log))
  }

  @Test(
    "The check sees each kind of forbidden import",
    arguments: [
      ("Sources/Runtime/Aloft/A.swift", "import Foundation"),
      ("Sources/Runtime/AloftUV/A.swift", "import AloftSim"),
      ("Sources/Cluster/AloftCluster/A.swift", "package import CAloftLoop"),
      ("Sources/Runtime/AloftEngine/A.swift", "internal import AloftUV"),
      ("Sources/Runtime/AloftEngine/A.swift", "import Glibc"),
      ("Sources/Runtime/AloftQueue/A.swift", "import AloftSystem"),
      ("Sources/Runtime/AloftQueue/A.swift", "import struct AloftPool.Pool"),
      ("Sources/Runtime/AloftAtomics/A.swift", "@testable import AloftEngine"),
      ("Sources/Runtime/AloftNew/A.swift", "import AloftEngine"),
      ("Sources/Cluster/AloftNode/A.swift", "import AloftJSON"),
    ])
  func seeded(path: String, line: String) {
    #expect(Self.forbidden(TextFile(path, "// A.\n\(line)\n")).count == 1)
  }

  @Test("The check lets pass what is allowed, and sees a clock in the logic")
  func seededPure() {
    let fine = "package import AloftEngine\nimport CAloftLoop\n/// Why import Foundation?\n"
    #expect(Self.forbidden(TextFile("Sources/Runtime/AloftUV/A.swift", fine)).isEmpty)
    let clock = "let now = ContinuousClock.now\n"
    #expect(Self.impure(TextFile("Sources/Runtime/AloftPool/A.swift", clock)).count == 1)
    #expect(Self.impure(TextFile("Sources/Simulation/AloftSim/A.swift", clock)).isEmpty)
  }
}
