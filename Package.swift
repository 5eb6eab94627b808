// swift-tools-version: 6.3
import PackageDescription

typealias Dependency = Target.Dependency

// MARK: Settings

// The project's own builds leave no warning standing. A newer compiler's warnings are no errors to
// somebody who only uses the package. The variable doesn't change the code of a release build: the
// one that is tested is the one that users get.
let isOwnBuild = Context.environment["ALOFT_STRICT"] != nil
// Swift 6.4 warns of many `unsafe` markers that 6.3 requires, so no source satisfies both.
//
// The `async` path uses internals of Swift's runtime only with the compilers that it was tested
// with. Later ones get Swift's public calls, and so does ALOFT_PUBLIC_TASK_API=1.
#if compiler(>=6.4)
  let checked: [SwiftSetting] = []
  let usesPublicTaskAPI = true
#else
  let checked: [SwiftSetting] = isOwnBuild ? [.treatAllWarnings(as: .error)] : []
  let usesPublicTaskAPI = Context.environment["ALOFT_PUBLIC_TASK_API"] == "1"
#endif
let taskAPI: [SwiftSetting] = usesPublicTaskAPI ? [.define("ALOFT_PUBLIC_TASK_API")] : []
let taskAPIInC: [CSetting] = usesPublicTaskAPI ? [.define("ALOFT_PUBLIC_TASK_API")] : []
let builtins: [SwiftSetting] =
  usesPublicTaskAPI ? [] : [.enableExperimentalFeature("BuiltinModule")]
// Every Swift target of ours is held to the same rules: language mode 6, strict memory safety, and
// imports that are internal unless they say otherwise.
let strict: [SwiftSetting] =
  [.swiftLanguageMode(.v6), .strictMemorySafety()] + checked + taskAPI + [
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
  ]
// Tests reach into raw memory all the time; marking each use would hide what they show.
let tested: [SwiftSetting] = [.swiftLanguageMode(.v6)] + checked + taskAPI
// For what is neither a library nor measured: optimising takes two thirds of the compiler's time.
// Describing variables to debuggers, and LLVM's check of itself, take a tenth of the rest.
let unoptimised: [SwiftSetting] = [
  .unsafeFlags(["-Onone", "-no-emit-module-separately-wmo", "-Xfrontend", "-disable-llvm-verify"]),
  .unsafeFlags(["-Xfrontend", "-gline-tables-only"], .when(configuration: .release)),
]
// SwiftPM indexes test targets to find their tests, and would index Foundation with them.
let ownIndex: [SwiftSetting] = [
  .unsafeFlags(["-index-ignore-system-modules"], .when(configuration: .release))
]
// For modules whose API returns spans.
let spans: [SwiftSetting] = strict + [.enableExperimentalFeature("Lifetimes")]
let strictC: [CSetting] =
  [.define("_GNU_SOURCE")] + (isOwnBuild ? [.treatAllWarnings(as: .error)] : [])
  + [.enableWarning("all"), .enableWarning("extra")]

// A package that depends on this one with `traits: []` fetches none of the packages behind this
// trait. There is only one, because SwiftPM passes several to the compiler in an order that changes
// with each run, and then compiles everything again.
let integrations: Trait = Trait(
  name: "Integrations", description: "Configuration, metrics, tracing and HTTP types")
@MainActor func integration(_ name: String, of package: String) -> Dependency {
  .product(name: name, package: package, condition: .when(traits: [integrations.name]))
}

let argumentParser: Dependency = .product(name: "ArgumentParser", package: "swift-argument-parser")
let configuration = integration("Configuration", of: "swift-configuration")
// On a Mac, SwiftPM would complain of its minimum version before Aloft can say what to do.
let histogram: Dependency = .product(
  name: "Histogram", package: "hdrhistogram-swift", condition: .when(platforms: [.linux]))
let httpTypes = integration("HTTPTypes", of: "swift-http-types")
let inMemoryTracing = integration("InMemoryTracing", of: "swift-distributed-tracing")
let instrumentation = integration("Instrumentation", of: "swift-distributed-tracing")
let logging: Dependency = .product(name: "Logging", package: "swift-log")
let metrics = integration("Metrics", of: "swift-metrics")
let metricsTestKit = integration("MetricsTestKit", of: "swift-metrics")
let serviceLifecycle: Dependency = .product(
  name: "ServiceLifecycle", package: "swift-service-lifecycle")
let serviceLifecycleTestKit: Dependency = .product(
  name: "ServiceLifecycleTestKit", package: "swift-service-lifecycle")
let tracing = integration("Tracing", of: "swift-distributed-tracing")
let unixSignals: Dependency = .product(name: "UnixSignals", package: "swift-service-lifecycle")

// MARK: Kinds of target

@MainActor
func module(_ name: String, _ needs: [Dependency] = [], _ settings: [SwiftSetting] = strict)
  -> Target
{
  .target(name: name, dependencies: needs, swiftSettings: settings)
}

@MainActor
func program(_ name: String, _ needs: [Dependency], _ settings: [SwiftSetting] = strict) -> Target {
  .executableTarget(name: name, dependencies: needs, swiftSettings: settings)
}

@MainActor
func cModule(
  _ name: String, in path: String, _ needs: [Dependency] = [], _ settings: [CSetting] = strictC
) -> Target {
  .target(name: name, dependencies: needs, path: path, cSettings: settings)
}

@MainActor
func cProgram(
  _ name: String, in path: String, _ needs: [Dependency] = [], _ settings: [CSetting] = strictC
) -> Target {
  .executableTarget(name: name, dependencies: needs, path: path, cSettings: settings)
}

@MainActor
func example(_ name: String, _ needs: [Dependency], page: String? = nil) -> Target {
  .executableTarget(
    name: name, dependencies: needs, path: "Benchmarks/Examples/\(name)",
    resources: page.map { [.embedInCode($0)] }, swiftSettings: strict)
}

@MainActor
func probe(_ name: String, in folder: String, _ needs: [Dependency]) -> Target {
  .executableTarget(
    name: name, dependencies: needs, path: "Tests/Support/\(folder)", swiftSettings: tested)
}

// Suites link the modules as they ship, so they use `package` access and never `@testable`. Those
// that check models are optimised, or they would run for minutes. `script/test --changed` runs a
// suite when one of its subjects has changed, and knows those as its only `.target` dependencies.
@MainActor
func suite(
  _ name: String, of subjects: [String], _ needs: [Dependency] = [],
  _ settings: [SwiftSetting] = tested + unoptimised, excluding files: [String] = []
) -> Target {
  .testTarget(
    name: name, dependencies: subjects.map { .target(name: $0) } + needs, exclude: files,
    swiftSettings: settings + ownIndex)
}

// It has no tests. As a test target it is built only with the suites.
@MainActor
func support(
  _ name: String, _ needs: [Dependency] = [], _ settings: [SwiftSetting] = tested + unoptimised
) -> Target {
  .testTarget(
    name: name, dependencies: needs, path: "Tests/Support/\(name)",
    swiftSettings: settings + ownIndex)
}

/// Puts a target into one of the folders of Sources.
@MainActor func placed(in folder: String) -> (Target) -> Target {
  { target in
    target.path = "Sources/\(folder)/\(target.path ?? target.name)"
    return target
  }
}

// MARK: Tier runtime

// `script/test` builds and tests one tier after the other. No target depends on a higher tier, and
// the runtime's depend on no other package. The end of this file adds indirect dependencies.

let shims: [Target] = [
  .systemLibrary(
    name: "CUV", path: "CSources/uv", pkgConfig: "libuv", providers: [.apt(["libuv1-dev"])]),
  .systemLibrary(
    name: "COpenSSL", path: "CSources/openssl", pkgConfig: "openssl",
    providers: [.apt(["libssl-dev"])]),
  .systemLibrary(
    name: "CZlib", path: "CSources/zlib", pkgConfig: "zlib", providers: [.apt(["zlib1g-dev"])]),
  .target(
    name: "CAloft", path: ".",
    exclude: [
      "Benchmarks", "CHANGELOG.md", "CSources/abi/aloft.map", "CSources/abi/aloft_mcp.map",
      "CSources/abi/aloft_node.map", "CSources/abi/aloft_node_mcp.map",
      "CSources/abi/aloft_tls.map", "CSources/loop", "CSources/openssl",
      "CSources/system", "CSources/uv", "CSources/zlib", "CSources/curl",
      "CSources/version",
      "Adapters", "LICENSE", "README.md", "Sources", "Tests", "docs", "packaging", "script",
    ], sources: ["CSources/abi"], publicHeadersPath: "include", cSettings: strictC),
  cModule("CAloftSystem", in: "CSources/system", [], strictC + taskAPIInC),
  .target(
    name: "CAloftLoop", dependencies: ["CUV"], path: "CSources/loop", publicHeadersPath: "include",
    cSettings: strictC,  // Also where there is no pkg-config to name it.
    linkerSettings: [.linkedLibrary("uv")]),
]

let runtime: [Target] = [
  // libc, with clocks, locks and threads; texts, values and files as people write them.
  module("AloftSystem", ["CAloftSystem"]),
  module("AloftAtomics", ["AloftSystem"]),
  module("AloftQueue", ["AloftAtomics"], spans),
  module("AloftRegistry", ["AloftAtomics"]),
  module("AloftPool", ["AloftAtomics"]),
  module("AloftSupervision", ["AloftAtomics"]),
  // HTTP/1.1 and WebSocket, as bytes in and events out.
  module("AloftHTTPCodec", ["CAloftSystem"]),
  // JSON and its `Codable` coders, for the tool server, stored values and operators' pages.
  module("AloftJSONCodec", ["AloftAtomics", "AloftHTTPCodec"]),
  module("AloftEngine", ["AloftPool", "AloftQueue", "AloftRegistry", "AloftSupervision"]),
  // Certificates, and one encrypted connection, by OpenSSL: for programs, links and nodes' clients.
  module("AloftTLSSession", ["AloftEngine", "COpenSSL"]),
  module("AloftUV", ["AloftEngine", "CAloftLoop"]),
  module("Aloft", ["AloftFigures", "AloftUV"], spans + builtins),
  module("AloftHTTP", ["Aloft", "AloftHTTPCodec"]),
  module("AloftDeflate", ["AloftHTTP", "CZlib"]),
  module("AloftTLS", ["Aloft", "AloftTLSSession", "COpenSSL"]),
  module("AloftC", ["AloftHTTP", "CAloft", "CUV"]),
  module("AloftTLSC", ["AloftC", "AloftTLS"]),
  // Figures of runtimes and pools, under the names by which operators know them.
  module("AloftFigures", ["AloftEngine"]),
].map(placed(in: "Runtime"))

let loopSimulation: [Target] = [
  // Each simulator is a module of its own, so that a suite builds only its subject.
  module("AloftSimRandom", ["AloftAtomics"]),
  module("AloftSim", ["AloftEngine", "AloftSimRandom"]),
].map(placed(in: "Simulation"))

// The suites, and what they use and start.
let runtimeTests: [Target] = [
  suite(
    "AloftAtomicsTests", of: ["AloftAtomics", "AloftSystem", "CAloftSystem"],
    ["Histories", "TestSupport"], tested),
  suite("AloftAtomicsModelTests", of: ["AloftAtomics"], ["Histories", "ModelChecker"], tested),
  suite("AloftQueueTests", of: ["AloftQueue"], ["Histories", "TestSupport"]),
  suite("AloftRegistryTests", of: ["AloftRegistry"], ["Histories", "TestSupport"]),
  suite("AloftPoolTests", of: ["AloftPool"], ["Histories", "TestSupport"]),
  suite("AloftSupervisionTests", of: ["AloftSupervision"]),
  suite("AloftEngineTests", of: ["AloftEngine", "AloftSim"], ["TestSupport"]),
  // Their programs are in Tests/c, and link the libraries.
  suite("AloftCTests", of: ["AloftC", "AloftTLSC", "CAloft"], ["TestSupport"]),
  suite("AloftUVTests", of: ["AloftUV", "CAloftLoop"], ["TestSupport"]),
  suite("AloftTests", of: ["Aloft"], ["RuntimeSupport"]),
  suite("AloftConnectionTests", of: ["Aloft"], ["RuntimeSupport"]),
  suite("AloftLeaseTests", of: ["Aloft"], ["RuntimeSupport"]),
  suite("AloftWorkerTests", of: ["Aloft", "process-worker"], ["RuntimeSupport"]),
  suite(
    "AloftHTTPTests", of: ["AloftDeflate", "AloftHTTP", "AloftHTTPCodec", "example-chat"],
    ["RuntimeSupport"], excluding: ["ChatClusterStories.swift"]),
  suite("AloftTLSTests", of: ["AloftTLS", "AloftTLSSession"], ["AloftHTTP", "TestSupport"]),
  suite("AloftRobustnessTests", of: ["robust-helper"], ["Aloft", "TestSupport"]),
  cModule("ModelFibers", in: "Tests/ModelFibers"),
  probe("robust-helper", in: "RobustHelper", ["Aloft"]),
  // Threads, locked state, seeded random numbers and free ports, for tests of all modules.
  support("TestSupport", ["AloftAtomics"], tested),
  // Records operations of many threads and judges whether their history is linearizable.
  support("Histories", [], tested),
  // Runs threads through every execution that the memory model allows.
  support("ModelChecker", ["AloftAtomics", "ModelFibers"], tested),
  // Workers, waits and plain sockets, for the suites of `Aloft`.
  support("RuntimeSupport", ["Aloft", "TestSupport"]),
  example("example-chat", ["AloftHTTP"], page: "chat.html"),
  cProgram("process-worker", in: "Benchmarks/process-worker"),
]

let runtimeTier: [Target] = shims + runtime + loopSimulation + runtimeTests

// MARK: Tier cluster

let clusterShims: [Target] = [
  cModule("CAloftVersion", in: "CSources/version")
]

let cluster: [Target] = [
  module("AloftMembership", ["AloftAtomics"]),
  module("AloftSession", ["AloftMembership"]),
  // Raft and its storage, as it runs in nodes and in the simulator.
  module("AloftRaft", ["AloftMembership"]),
  // A cluster's log and sessions in PostgreSQL. It loads libpq when it is used.
  module("AloftPostgres", ["AloftSession"]),
  // Authenticated connections between nodes, with streams and calls.
  module("AloftLinks", ["AloftMembership", "AloftTLSSession", "COpenSSL"]),
  // The replicated log in a data directory, and its backups.
  module("AloftLog", ["AloftEngine", "AloftRaft", "AloftSession"]),
  // A client of sessions, and what nodes share with it: the protocol and the calls. It has no log.
  module("AloftClientCore", ["AloftLinks", "AloftSession", "COpenSSL"]),
  module("AloftCluster", ["AloftClientCore", "AloftLog", "AloftPostgres", "CAloftVersion"]),
  // AloftTLSC is for its library's users, and not for itself.
  module("AloftNodeC", ["AloftTLSC", "AloftTopicStream"]),
  module("AloftNode", ["Aloft", "AloftCluster"]),
  // Topics as server-sent events. The C library links the first of these alone.
  module("AloftTopicStream", ["AloftCluster", "AloftHTTP"]),
  module("AloftNodeHTTP", ["AloftNode", "AloftTopicStream"]),
  // What operators look at over HTTP: figures, health, a live page.
  .target(
    name: "AloftOperations", dependencies: ["AloftHTTP", "AloftJSONCodec", "AloftNode"],
    resources: [.embedInCode("Page/live.html")], swiftSettings: strict),
  // Uses a cluster's sessions from outside of it.
  module("AloftSessionClient", ["Aloft", "AloftClientCore"]),
  // A node as a program of its own, and questions to it.
  program("aloft-node", ["NodeCommands"]),
  module("NodeCommands", ["AloftOperations", "AloftTLS", "CAloft", argumentParser]),
].map(placed(in: "Cluster"))

let clusterSimulation: [Target] = [
  module("AloftClusterSim", ["AloftRaft", "AloftSimRandom"]),
  module("AloftJournalSim", ["AloftSession"]),
  // Whole nodes and their clients in a simulated world, with simulated disks or a database.
  module("AloftNodeSim", ["AloftCluster", "AloftClusterSim", "AloftJournalSim", "AloftSim"]),
  // Simulates clusters from seeds, and replays one.
  program("aloft-sim", ["AloftNodeSim", argumentParser]),
].map(placed(in: "Simulation"))

let clusterTests: [Target] = [
  suite("AloftReadCacheModelTests", of: [], ["AloftSession", "ModelChecker"], tested),
  suite("AloftMembershipTests", of: ["AloftClusterSim", "AloftMembership", "AloftSimRandom"]),
  suite("AloftSessionTests", of: ["AloftSession"], ["SessionSupport", "TestSupport"]),
  suite("AloftSessionOwnerTests", of: ["AloftSession"], ["SessionSupport", "TestSupport"]),
  suite("AloftSessionHistoryTests", of: ["AloftSession"], ["SessionSupport", "TestSupport"]),
  suite(
    "AloftPartitionTests", of: ["AloftJournalSim", "AloftPostgres", "AloftSession"],
    ["SessionSupport", "TestSupport"]),
  suite(
    "AloftNodeSimTests",
    of: ["AloftClientCore", "AloftCluster", "AloftNodeSim", "AloftPostgres", "aloft-sim"],
    ["TestSupport"]),
  suite("AloftRaftCoreTests", of: ["AloftClusterSim", "AloftRaft"], [], tested),
  suite("AloftRaftTests", of: ["AloftLog", "log-writer"], ["AloftUV", "TestSupport"]),
  suite(
    "AloftClusterTests", of: ["AloftClientCore", "AloftCluster", "AloftLinks", "AloftTLSSession"],
    ["AloftUV", "TestSupport"]),
  suite("AloftNodeCTests", of: ["AloftNodeC", "CAloft"], ["AloftCTests"]),
  suite("ChatClusterTests", of: ["example-chat-cluster"], ["TestSupport"]),
  suite("AloftNodeTests", of: ["AloftNode"], ["AloftHTTP", "NodeSupport"]),
  suite(
    "AloftNodeSessionTests", of: ["AloftNode", "AloftNodeHTTP", "AloftTopicStream"], ["NodeSupport"]
  ),
  suite(
    "AloftNodeProgramTests", of: ["NodeCommands", "aloft-node"],
    ["AloftSessionClient", "NodeSupport"]),
  suite(
    "AloftOperationsTests", of: ["AloftFigures", "AloftOperations"], ["AloftTLS", "TestSupport"]),
  suite(
    "AloftSessionClientTests", of: ["AloftSessionClient"],
    ["AloftNode", "AloftNodeC", "TestSupport"]),
  // Writes a log until it is killed.
  probe("log-writer", in: "LogWriter", ["AloftLog", "AloftUV"]),
  // Owners of sessions on one log, in virtual time.
  support("SessionSupport", ["AloftSession", "AloftSimRandom"]),
  // Clusters of real nodes in the tests' process.
  support("NodeSupport", ["AloftNode", "TestSupport"]),
  example("example-chat-cluster", ["AloftNodeHTTP", "AloftTLS"], page: "chat.html"),
]

let clusterTier: [Target] = clusterShims + cluster + clusterSimulation + clusterTests

// MARK: Tier rest

let mcpShims: [Target] = [
  // A header of our own: the gateway loads libcurl when it is used.
  .systemLibrary(name: "CCurl", path: "CSources/curl")
]

let mcp: [Target] = [
  // The tool server. The C libraries link the core alone, which is free of Foundation.
  .target(
    name: "AloftMCPCore", dependencies: ["AloftHTTP", "AloftJSONCodec"], path: "AloftMCP",
    exclude: ["Foundation"], swiftSettings: strict),
  .target(
    name: "AloftMCP", dependencies: ["AloftMCPCore"], path: "AloftMCP/Foundation",
    swiftSettings: strict),
  module("AloftJWT", ["COpenSSL"]),
  module("AloftMCPHTTPTypes", ["AloftMCP", httpTypes]),
  module("AloftMCPTelemetry", ["AloftMCP", logging, metrics, tracing]),
  // The same server on a cluster, whose nodes take each other's tasks over.
  module("AloftNodeMCP", ["AloftMCPCore", "AloftNode"]),
  module("AloftMCPC", ["AloftC", "AloftMCPCore"]),
  module("AloftNodeMCPC", ["AloftMCPC", "AloftNodeC", "AloftNodeMCP"]),
  // Puts a server of the Model Context Protocol that speaks on standard streams behind HTTP.
  program(
    "aloft-mcp",
    [
      "AloftJWT", "AloftMCP", "AloftNodeMCP", "AloftTLS", "CCurl", "NodeCommands", argumentParser,
      unixSignals,
    ]),
].map(placed(in: "MCP"))

let integrationModules: [Target] = [
  // Runtimes and nodes in the ecosystem's own terms: who links Aloft alone pays for none of it.
  module("AloftRuntimeService", ["Aloft", logging, metrics, serviceLifecycle]),
  module(
    "AloftService", ["AloftOperations", "AloftRuntimeService", logging, metrics, serviceLifecycle]),
  // Spans that go from node to node, by swift-distributed-tracing.
  module("AloftTracing", ["AloftNode", instrumentation, tracing]),
  // Options from files, variables and all else that swift-configuration reads.
  module("AloftConfiguration", ["AloftNode", configuration]),
  // Distributed actors that live on nodes.
  module("AloftDistributed", ["AloftNode"]),
  // `Codable` values as JSON. Nothing else depends on these, for they load Foundation.
  module("AloftJSON", ["AloftHTTP", "AloftJSONCodec"]),
  module("AloftNodeJSON", ["AloftJSON", "AloftNode"]),
].map(placed(in: "Integrations"))

// MARK: Benchmarks

@MainActor
func benchModule(_ folder: String, _ needs: [Dependency], _ settings: [SwiftSetting]) -> Target {
  .target(
    name: "Bench\(folder)", dependencies: needs, path: "Benchmarks/aloft-bench/\(folder)",
    swiftSettings: settings)
}

let bench: [Target] = [
  // The bench, the plain C servers that it holds itself against, and its load generator.
  cProgram("floor-epoll", in: "Benchmarks/peers/floor-epoll"),
  cProgram("floor-uv", in: "Benchmarks/peers/floor-uv", ["CUV"]),
  .executableTarget(
    name: "login-server", dependencies: ["AloftHTTP", "AloftNode"], path: "Benchmarks/login-server",
    swiftSettings: tested),
  cModule("CBenchLoad", in: "Benchmarks/load"),
  cModule("CBenchBricks", in: "Benchmarks/bricks", ["CUV"]),
  // Only what runs while time is measured is optimised.
  benchModule("Support", ["CBenchLoad", histogram], tested),
  benchModule("Harness", ["AloftSystem", "BenchSupport", argumentParser], tested + unoptimised),
  benchModule("CoreWorkloads", ["Aloft", "BenchHarness", argumentParser], tested),
  benchModule("Core", ["BenchCoreWorkloads", argumentParser], tested + unoptimised),
  benchModule("Structures", ["BenchCoreWorkloads"], tested),
  benchModule(
    "ClusterWorkloads", ["AloftNode", "AloftSessionClient", "BenchSupport", argumentParser],
    tested),
  // It imports neither AloftNode nor the workloads, so that it compiles beside them.
  benchModule("Cluster", ["AloftCluster", "BenchHarness", argumentParser], tested + unoptimised),
  benchModule(
    "Default",
    ["BenchCluster", "BenchClusterWorkloads", "BenchCore", "BenchStructures", argumentParser],
    tested + unoptimised),
  // The only program that the default script/stress builds.
  .executableTarget(
    name: "aloft-bench-default", dependencies: ["BenchDefault", argumentParser],
    path: "Benchmarks/aloft-bench/DefaultMain", swiftSettings: tested + unoptimised),
  benchModule(
    "ExtraWorkloads",
    ["AloftMCP", "AloftNodeHTTP", "AloftTLS", "BenchStructures", "CBenchBricks", argumentParser],
    tested),
  benchModule("Extra", ["BenchCluster", "BenchCore", "BenchExtraWorkloads"], tested + unoptimised),
  .executableTarget(
    name: "aloft-bench",
    dependencies: [
      "BenchDefault", "BenchExtra", "CAloft", "floor-epoll", "floor-uv", "login-server",
      "process-worker", argumentParser,
    ], path: "Benchmarks/aloft-bench/Main", swiftSettings: tested + unoptimised),
]

// The chaos and soak tests, which start their nodes as the bench does: script/chaos.
let chaos: [Target] = [
  .target(
    name: "ChaosWorkloads", dependencies: ["BenchClusterWorkloads"], path: "Tests/Chaos/Workloads",
    swiftSettings: tested),
  .target(
    name: "ChaosDriver", dependencies: ["BenchCluster", "ChaosWorkloads", argumentParser],
    path: "Tests/Chaos/Driver", swiftSettings: tested + unoptimised),
  .executableTarget(
    name: "aloft-chaos", dependencies: ["ChaosDriver", argumentParser], path: "Tests/Chaos/Main",
    swiftSettings: tested + unoptimised),
]

// MARK: Examples

let examples: [Target] = [
  example("example-echo", ["Aloft"]),
  example("example-calculator", ["AloftMCP"]),
  example("example-tools", ["AloftMCP"]),
  example("example-films", ["AloftMCP", "AloftNodeMCP"]),
  example("example-workers", ["Aloft"]),
  example("example-pool", ["Aloft"]),
  example("example-lines", ["Aloft"]),
  example("example-farm", ["Aloft"]),
  example("example-counter", ["AloftDistributed"]),
  example("example-hub", ["AloftNode"]),
  example("example-shop", ["AloftNodeJSON"]),
  example("example-list", ["AloftNode"]),
  example("example-notes", ["AloftHTTP", "AloftNode"]),
  example("example-service", ["AloftHTTP", "AloftNode"]),
  .executableTarget(
    name: "example-web", dependencies: ["AloftNodeHTTP", "AloftNodeJSON"],
    path: "Benchmarks/Examples/example-web", exclude: ["public"], swiftSettings: strict),
  example("example-room", ["Aloft"]),
  example("example-jobs", ["Aloft"]),
  example("example-crowd", ["Aloft"]),
  example("example-cart", ["AloftNodeJSON"]),
  example("example-session", ["AloftNode", "AloftSessionClient"]),
]

// MARK: What tests use and start

let probes: [Target] = [
  // What the official conformance suite of tool servers wants to be served.
  .executableTarget(
    name: "example-fixture", dependencies: ["AloftMCP"], path: "Tests/Support/example-fixture",
    packageAccess: false, swiftSettings: strict + unoptimised),
  probe("tool-probe", in: "ToolProbe", ["AloftMCP", "AloftNodeMCP"]),
  .systemLibrary(name: "CTutorialSQLite", path: "Tests/Support/CSQLite"),
  // A server for other people's clients, and a client of their servers: script/check clients.
  probe("web-probe", in: "WebProbe", ["AloftDeflate", "AloftTLS"]),
  // The files of this checkout, and programs that are run on them.
  support("Repository"),
  // Requests of tools' clients, as bytes.
  support("ToolWeb", ["Aloft"]),
]

// Only script/measure and script/check run these. They are built in CI, and where ALOFT_TARGETS
// names them.
let checkPrograms: [Target] = [
  // Counts allocations and reference counts of a running server: script/measure hotpath.
  cModule("CallCounters", in: "Tests/Support/CallCounters"),
  probe("hotpath-probe", in: "HotPathProbe", ["Aloft", "CallCounters"]),
  // What operations cost in instructions: script/measure instructions.
  cModule("InstructionMarks", in: "Tests/Support/InstructionMarks"),
  probe(
    "instruction-probe", in: "InstructionProbe", ["AloftMCP", "AloftNodeMCP", "InstructionMarks"]),
  probe("async-probe", in: "AsyncProbe", ["Aloft", "AloftEngine", "InstructionMarks"]),
  probe(
    "guide-probe", in: "GuideProbe",
    ["AloftJWT", "AloftMCP", "AloftNodeHTTP", "AloftNodeJSON", "AloftTLS", "InstructionMarks"]),
  // A node with entities: script/chaos entities, and script/measure entities.
  probe("entity-probe", in: "EntityProbe", ["AloftNodeJSON"]),
  // A runtime with more and more event loops: script/measure loops.
  probe("loops-probe", in: "LoopsProbe", ["Aloft"]),
  // Messages over a link between two loops, as fast as they go: script/measure link.
  probe("link-probe", in: "LinkProbe", ["AloftLinks", "AloftUV", "CallCounters"]),
  // What sessions cost on a core of their own: script/measure sessions.
  probe("session-probe", in: "SessionProbe", ["AloftNode", "InstructionMarks"]),
]

// MARK: Test suites

let suites: [Target] = [
  suite("AloftMCPCTests", of: ["AloftMCPC", "AloftNodeMCPC", "CAloft"], ["AloftCTests"]),
  suite(
    "AloftServiceTests", of: ["AloftRuntimeService", "AloftService"],
    [logging, metrics, metricsTestKit, serviceLifecycle, serviceLifecycleTestKit]),
  suite("AloftTracingTests", of: ["AloftTracing"], [inMemoryTracing, tracing]),
  suite("AloftConfigurationTests", of: ["AloftConfiguration"], [configuration]),
  suite(
    "AloftMCPTests", of: ["AloftJWT", "AloftMCP", "AloftMCPCore", "aloft-mcp", "example-fixture"],
    ["COpenSSL", "TestSupport", "ToolWeb", "example-calculator", argumentParser]),
  // Tools as their authors write them: with nothing but the public API.
  .testTarget(
    name: "ToolAuthorTests",
    dependencies: ["AloftMCP", "AloftMCPHTTPTypes", "AloftMCPTelemetry"].map { .target(name: $0) }
      + [
        "CTutorialSQLite", httpTypes, inMemoryTracing, logging, metricsTestKit,
        .product(name: "InMemoryLogging", package: "swift-log"),
      ], packageAccess: false, swiftSettings: tested + unoptimised + ownIndex),
  suite(
    "AloftNodeMCPTests", of: ["AloftNodeMCP", "example-films", "tool-probe"],
    ["AloftClusterSim", "AloftMCP", "TestSupport", "ToolWeb"]),
  suite(
    "AloftJSONTests", of: ["AloftJSON", "AloftJSONCodec", "AloftNodeJSON"],
    ["AloftNodeSim", "AloftSessionClient", "TestSupport"]),
  suite("AloftDistributedTests", of: ["AloftDistributed"]),
  suite(
    "BenchTests",
    of: [
      "BenchCluster", "BenchClusterWorkloads", "BenchCore", "BenchCoreWorkloads", "BenchDefault",
      "BenchExtra", "BenchExtraWorkloads", "BenchHarness", "BenchStructures", "BenchSupport",
      "CBenchLoad", "aloft-bench",
    ], ["Repository", "TestSupport", argumentParser]),
  suite("ChaosTests", of: ["ChaosDriver", "ChaosWorkloads"]),
  suite(
    "ExampleTests", of: examples.map(\.name) + ["example-chat", "example-chat-cluster"],
    ["AloftNodeC", "Repository", "TestSupport"]),
  suite("WebServiceTests", of: ["AloftJSON", "example-web"], ["AloftClientCore", "TestSupport"]),
  suite("TidyTests", of: [], ["Repository", "TestSupport"]),
]

let restTier: [Target] =
  mcpShims + mcp + integrationModules + bench + chaos + examples + probes + suites

// MARK: The package

let package = Package(
  name: "aloft",
  // docs/start/INSTALL.md says what each is for.
  products: [
    .library(name: "Aloft", targets: ["Aloft"]),
    .library(name: "AloftHTTP", targets: ["AloftHTTP"]),
    .library(name: "AloftDeflate", targets: ["AloftDeflate"]),
    .library(name: "AloftTLS", targets: ["AloftTLS"]),
    .library(name: "AloftNode", targets: ["AloftNode"]),
    .library(name: "AloftNodeHTTP", targets: ["AloftNodeHTTP"]),
    .library(name: "AloftOperations", targets: ["AloftOperations"]),
    // A client of sessions, for a program that also runs a node.
    .library(name: "AloftSessionClient", targets: ["AloftSessionClient", "AloftNode"]),
    // The same module without a node, and so without a log engine.
    .library(name: "AloftSessionClientLite", targets: ["AloftSessionClient"]),
    .library(name: "AloftService", targets: ["AloftService"]),
    // What of it needs no cluster, and so no OpenSSL.
    .library(name: "AloftRuntimeService", targets: ["AloftRuntimeService"]),
    .library(name: "AloftConfiguration", targets: ["AloftConfiguration"]),
    .library(name: "AloftTracing", targets: ["AloftTracing"]),
    .library(name: "AloftDistributed", targets: ["AloftDistributed"]),
    .library(name: "AloftJSON", targets: ["AloftJSON"]),
    .library(name: "AloftMCP", targets: ["AloftMCP", "AloftMCPCore"]),
    .library(name: "AloftMCPHTTPTypes", targets: ["AloftMCPHTTPTypes"]),
    .library(name: "AloftMCPTelemetry", targets: ["AloftMCPTelemetry"]),
    .library(name: "AloftJWT", targets: ["AloftJWT"]),
    .library(name: "AloftNodeMCP", targets: ["AloftNodeMCP", "AloftMCP", "AloftMCPCore"]),
    .library(name: "AloftNodeJSON", targets: ["AloftNodeJSON", "AloftSessionClient"]),
    .library(name: "AloftC", type: .dynamic, targets: ["AloftC"]),
    // All of AloftC and encryption; and with what a node needs, too. A program links one of the
    // three.
    .library(name: "AloftTLSC", type: .dynamic, targets: ["AloftTLSC"]),
    .library(name: "AloftNodeC", type: .dynamic, targets: ["AloftNodeC"]),
    // All of AloftC and tools for agents.
    .library(name: "AloftMCPC", type: .dynamic, targets: ["AloftMCPC"]),
    // All of AloftNodeC and AloftMCPC, and tools on a cluster.
    .library(name: "AloftNodeMCPC", type: .dynamic, targets: ["AloftNodeMCPC"]),
    .executable(name: "aloft-node", targets: ["aloft-node"]),
    .executable(name: "aloft-mcp", targets: ["aloft-mcp"]),
    .executable(name: "aloft-bench", targets: ["aloft-bench"]),
    .executable(name: "aloft-sim", targets: ["aloft-sim"]),
  ],
  traits: [integrations, .default(enabledTraits: [integrations.name])],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.5.0"),
    .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.2.0"),
    .package(url: "https://github.com/apple/swift-configuration", from: "1.4.0", traits: []),
    .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.0"),
    .package(url: "https://github.com/apple/swift-http-types", from: "1.0.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.6.0"),
    .package(url: "https://github.com/apple/swift-metrics", from: "2.5.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.6.0"),
  ],
  targets: runtimeTier + clusterTier + restTier
)

// ALOFT_TARGETS="AloftPoolTests AloftUVTests" leaves those targets and what they need: that builds
// in a fraction of the time, for `script/sanitize` and for who works at a part.
let chosenTargets = Context.environment["ALOFT_TARGETS"]
if isOwnBuild || chosenTargets != nil { package.targets += checkPrograms }

@MainActor func targetName(_ dependency: Dependency) -> String? {
  switch dependency {
  case .byNameItem(let name, _), .targetItem(let name, _): name
  default: nil
  }
}

let targetsByName: [String: Target] = .init(
  uniqueKeysWithValues: package.targets.map { ($0.name, $0) })

/// Some targets and all that they need, as far as `includes` holds.
@MainActor func closure(of names: [String], includes: (Target) -> Bool) -> Set<String> {
  var found: Set<String> = []
  var pending: [String] = names
  while let name = pending.popLast() {
    guard let target = targetsByName[name], includes(target), !found.contains(name) else {
      continue
    }
    found.insert(name)
    pending += target.dependencies.compactMap(targetName)
  }
  return found
}

/// The modules that are below some others and aren't among them. A program is only started, unless
/// suites import it.
@MainActor func modulesBelow(_ names: [String]) -> [String] {
  let importedPrograms: Set<String> = ["aloft-bench", "aloft-mcp"]
  let all: Set<String> = closure(of: names) {
    $0.type == .regular || $0.type == .test || importedPrograms.contains($0.name)
  }
  return all.subtracting(names).sorted()
}

// SwiftPM compiles a module again only when a direct dependency has changed. But the layouts and
// inlined code of all modules below it are part of its code, also where those between stay the
// same. So each target and each Swift product lists all of them.
for target in package.targets {
  let below: [String] = modulesBelow(target.dependencies.compactMap(targetName))
  target.dependencies += below.map { .byName(name: $0) }
}
package.products = package.products.map { product in
  guard let library = product as? Product.Library, library.type == nil else { return product }
  return .library(name: library.name, targets: library.targets + modulesBelow(library.targets))
}

/// Leaves these targets, and the products that are made of them.
@MainActor func keep(_ names: Set<String>) {
  package.targets.removeAll { !names.contains($0.name) }
  for target in package.targets {
    let higher: [String] = target.dependencies.compactMap(targetName).filter { !names.contains($0) }
    if !higher.isEmpty { fatalError("\(target.name) needs \(higher), which are in a higher tier") }
  }
  package.products.removeAll {
    !names.isSuperset(of: ($0 as? Product.Library)?.targets ?? [$0.name])
  }
}

if let targets = chosenTargets {
  keep(closure(of: targets.split(separator: " ").map(String.init)) { _ in true })
}
// ALOFT_TIER leaves a tier and those below it. It changes no flag, so a later build of more tiers
// compiles nothing again.
switch Context.environment["ALOFT_TIER"] {
case "runtime": keep(Set(runtimeTier.map(\.name)))
case "cluster": keep(Set((runtimeTier + clusterTier).map(\.name)))
default: break
}

// For other systems every target waits for one that stops the build with a sentence. The manifest
// itself must load there, for packages that depend on this one for Linux alone.
#if !os(Linux)
  let unsupported: [Platform] = [.macOS, .macCatalyst, .iOS, .tvOS, .watchOS, .visionOS, .windows]
  for target in package.targets where target.type != .system {
    target.dependencies.append(
      .target(name: "NeedsLinux", condition: .when(platforms: unsupported)))
  }
  package.targets.append(.target(name: "NeedsLinux", path: "packaging/unsupported"))
#endif
