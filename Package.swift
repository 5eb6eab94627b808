// swift-tools-version: 6.3
import PackageDescription

typealias Dependency = Target.Dependency

// MARK: Settings

// The project's own builds leave no warning standing. A newer compiler's warnings are no errors to
// somebody who only uses the package. The variable doesn't change the code of a release build: the
// one that is tested is the one that users get.
let isOwnBuild = Context.environment["ALOFT_STRICT"] != nil
let checked: [SwiftSetting] = isOwnBuild ? [.treatAllWarnings(as: .error)] : []
// The `async` path uses internals of Swift's runtime only with the compilers that it was tested
// with. Later ones get Swift's public calls, and so does ALOFT_PUBLIC_TASK_API=1.
#if compiler(>=6.4)
  let usesPublicTaskAPI = true
#else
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

// Programs without a cluster neither build nor link the logic of clusters.
let loopLogic: [Dependency] = [
  "AloftQueue", "AloftRegistry", "AloftPool", "AloftSupervision",
]
let clusterLogic: [Dependency] = ["AloftMembership", "AloftSession"]
let nodeParts: [Dependency] = ["AloftClientCore", "AloftLinks", "AloftLog"]
let topicStream: [Dependency] = ["AloftHTTP", "AloftHTTPCodec", "AloftTopicStream"]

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

// MARK: Modules and programs

let modules: [Target] = [
  // Floor 0: the system.
  .systemLibrary(
    name: "CUV", path: "CSources/uv", pkgConfig: "libuv", providers: [.apt(["libuv1-dev"])]),
  .systemLibrary(
    name: "COpenSSL", path: "CSources/openssl", pkgConfig: "openssl",
    providers: [.apt(["libssl-dev"])]),
  .systemLibrary(
    name: "CZlib", path: "CSources/zlib", pkgConfig: "zlib", providers: [.apt(["zlib1g-dev"])]),
  // A header of our own: the gateway loads libcurl when it is used.
  .systemLibrary(name: "CCurl", path: "CSources/curl"),
  .target(
    name: "CAloft", path: ".",
    exclude: [
      "Benchmarks", "CHANGELOG.md", "CSources/abi/aloft.map", "CSources/abi/aloft_mcp.map",
      "CSources/abi/aloft_node.map", "CSources/abi/aloft_node_mcp.map",
      "CSources/abi/aloft_tls.map", "CSources/loop", "CSources/openssl",
      "CSources/system", "CSources/uv", "CSources/zlib", "CSources/curl",
      "CSources/version",
      "Adapters", "LICENSE", "README.md", "Sources", "Tests", "docs", "packaging", "script",
    ],
    sources: ["CSources/abi"], publicHeadersPath: "include", cSettings: strictC),

  // Floor 1: bricks.
  cModule("CAloftSystem", in: "CSources/system", [], strictC + taskAPIInC),
  cModule("CAloftVersion", in: "CSources/version"),
  // libc, with clocks, locks and threads; texts, values and files as people write them.
  module("AloftSystem", ["CAloftSystem"]),
  module("AloftAtomics", ["AloftSystem", "CAloftSystem"]),
  .target(
    name: "CAloftLoop", dependencies: ["CUV"], path: "CSources/loop",
    publicHeadersPath: "include", cSettings: strictC,
    // Also where there is no pkg-config to name it.
    linkerSettings: [.linkedLibrary("uv")]),

  // Floor 2: logic, pure and synchronous: events in, actions out.
  module("AloftQueue", ["AloftAtomics"], spans),
  module("AloftRegistry", ["AloftAtomics"]),
  module("AloftPool", ["AloftAtomics"]),
  module("AloftSupervision", ["AloftAtomics"]),
  module("AloftMembership", ["AloftAtomics"]),
  module("AloftSession", ["AloftAtomics", "AloftMembership"]),
  // Raft and its storage, as it runs in nodes and in the simulator.
  module("AloftRaft", ["AloftMembership", "CAloftSystem"]),
  // HTTP/1.1 and WebSocket, as bytes in and events out.
  module("AloftHTTPCodec"),
  // JSON and its `Codable` coders, for the tool server, stored values and operators' pages.
  module("AloftJSONCodec", ["AloftAtomics", "AloftHTTPCodec"]),

  // Floor 3: the engine.
  module("AloftEngine", ["AloftAtomics", "AloftSystem"] + loopLogic),
  // Certificates, and one encrypted connection, by OpenSSL: for programs, links and nodes' clients.
  module("AloftTLSSession", ["AloftEngine", "AloftSystem", "COpenSSL"]),

  // Floor 4: wings, which never import each other, and the parts that a node is made of.
  module("AloftUV", ["AloftAtomics", "AloftEngine", "AloftSystem", "CAloftLoop"]),
  // Simulators: of a loop's sockets and clock; of membership and Raft; of the storage that owners
  // of sessions share. Each is a module of its own, so that a suite builds only its subject.
  module("AloftSimRandom", ["AloftAtomics"]),
  module("AloftSim", ["AloftAtomics", "AloftEngine", "AloftSimRandom", "AloftSystem"]),
  module("AloftClusterSim", ["AloftAtomics", "AloftMembership", "AloftRaft", "AloftSimRandom"]),
  module("AloftJournalSim", clusterLogic),
  // A cluster's log and sessions in PostgreSQL. It loads libpq when it is used.
  module("AloftPostgres", ["AloftMembership", "AloftSession", "AloftSystem"]),
  // Authenticated connections between nodes, with streams and calls.
  module(
    "AloftLinks",
    [
      "AloftAtomics", "AloftEngine", "AloftMembership", "AloftQueue",
      "AloftSystem", "AloftTLSSession", "COpenSSL",
    ]),
  // The replicated log in a data directory, and its backups.
  module(
    "AloftLog",
    [
      "AloftAtomics", "AloftEngine", "AloftMembership", "AloftRaft", "AloftSession", "AloftSystem",
      "CAloftSystem",
    ]),
  // A client of sessions, and what nodes share with it: the protocol and the calls. It has no log.
  module(
    "AloftClientCore",
    [
      "AloftAtomics", "AloftEngine", "AloftLinks", "AloftMembership",
      "AloftSession", "AloftSystem", "AloftTLSSession", "COpenSSL",
    ]),
  module(
    "AloftCluster",
    [
      "AloftAtomics", "AloftEngine", "AloftPostgres", "AloftQueue", "AloftRegistry", "AloftSystem",
      "CAloftVersion",
    ] + nodeParts + clusterLogic),
  // Whole nodes and their clients in a simulated world, with simulated disks or a database.
  module(
    "AloftNodeSim",
    [
      "AloftClientCore", "AloftCluster", "AloftClusterSim", "AloftEngine", "AloftJournalSim",
      "AloftLinks", "AloftLog", "AloftPostgres", "AloftQueue", "AloftRaft", "AloftRegistry",
      "AloftSim", "AloftSimRandom", "AloftSystem",
    ] + clusterLogic),
  // Simulates clusters from seeds, and replays one.
  program(
    "aloft-sim",
    ["AloftClusterSim", "AloftNodeSim", "AloftRaft", "AloftSession", "AloftSystem", argumentParser]
  ),

  // Floor 5: the rim.
  module(
    "Aloft", ["AloftAtomics", "AloftEngine", "AloftFigures", "AloftSystem", "AloftUV"] + loopLogic,
    spans + builtins),
  module("AloftHTTP", ["Aloft", "AloftAtomics", "AloftHTTPCodec", "AloftSystem"]),
  module("AloftDeflate", ["AloftHTTP", "AloftHTTPCodec", "CZlib"]),
  module(
    "AloftTLS",
    [
      "Aloft", "AloftAtomics", "AloftEngine", "AloftSystem", "AloftTLSSession",
      "COpenSSL",
    ]),
  module(
    "AloftC",
    [
      "Aloft", "AloftAtomics", "AloftEngine", "AloftHTTP", "AloftHTTPCodec", "AloftSystem",
      "AloftUV", "CAloft",
      "CUV",
    ] + loopLogic),
  module("AloftTLSC", ["Aloft", "AloftC", "AloftEngine", "AloftTLS", "CAloft"]),
  // AloftTLSC is for its library's users, and not for itself.
  module(
    "AloftNodeC",
    ["AloftAtomics", "AloftC", "AloftCluster", "AloftEngine", "AloftSystem", "AloftTLSC", "CAloft"]
      + ["AloftQueue"] + topicStream + nodeParts + clusterLogic),
  module(
    "AloftNode",
    ["Aloft", "AloftAtomics", "AloftCluster", "AloftEngine", "AloftQueue", "AloftSystem"]
      + nodeParts + clusterLogic),
  // Topics as server-sent events. The C library links the first of these alone.
  module(
    "AloftTopicStream",
    [
      "Aloft", "AloftAtomics", "AloftClientCore", "AloftCluster", "AloftEngine", "AloftHTTP",
      "AloftHTTPCodec", "AloftSession",
    ]),
  module("AloftNodeHTTP", ["AloftCluster", "AloftNode"] + topicStream),
  // Figures of runtimes and pools, under the names by which operators know them.
  module("AloftFigures", ["AloftEngine", "AloftPool"]),
  // What operators look at over HTTP: figures, health, a live page.
  .target(
    name: "AloftOperations",
    dependencies: [
      "Aloft", "AloftAtomics", "AloftCluster", "AloftFigures", "AloftHTTPCodec", "AloftNode",
      "AloftHTTP", "AloftJSONCodec", "AloftSession", "AloftSystem",
    ] + nodeParts,
    resources: [.embedInCode("Page/live.html")], swiftSettings: strict),
  // Uses a cluster's sessions from outside of it.
  module(
    "AloftSessionClient",
    ["Aloft", "AloftAtomics", "AloftClientCore", "AloftEngine", "AloftMembership", "AloftSession"]),
  // Runtimes and nodes in the ecosystem's own terms: who links Aloft alone pays for none of it.
  module("AloftRuntimeService", ["Aloft", "AloftFigures", logging, metrics, serviceLifecycle]),
  module(
    "AloftService",
    [
      "Aloft", "AloftNode", "AloftOperations", "AloftRuntimeService", logging, metrics,
      serviceLifecycle,
    ]),
  // Spans that go from node to node, by swift-distributed-tracing.
  module("AloftTracing", ["Aloft", "AloftNode", instrumentation, tracing]),
  // Options from files, variables and all else that swift-configuration reads.
  module("AloftConfiguration", ["Aloft", "AloftLinks", "AloftNode", "AloftSystem", configuration]),
  // Distributed actors that live on nodes.
  module("AloftDistributed", ["Aloft", "AloftNode"]),
  // `Codable` values as JSON. Nothing else depends on these, for they load Foundation.
  module("AloftJSON", ["Aloft", "AloftJSONCodec"]),
  // The tool server. The C libraries link the core alone, which is free of Foundation.
  .target(
    name: "AloftMCPCore",
    dependencies: [
      "Aloft", "AloftAtomics", "AloftHTTP", "AloftHTTPCodec", "AloftJSONCodec", "AloftSystem",
    ],
    path: "Sources/MCP/AloftMCP", exclude: ["Foundation"], swiftSettings: strict),
  .target(
    name: "AloftMCP", dependencies: ["AloftMCPCore"], path: "Sources/MCP/AloftMCP/Foundation",
    swiftSettings: strict),
  module("AloftJWT", ["COpenSSL"]),
  module("AloftMCPHTTPTypes", ["AloftHTTP", "AloftMCP", httpTypes]),
  module("AloftMCPTelemetry", ["AloftMCP", "AloftSystem", logging, metrics, tracing]),
  // The same server on a cluster, whose nodes take each other's tasks over.
  module("AloftNodeMCP", ["AloftAtomics", "AloftMCPCore", "AloftNode", "AloftSession"]),
  module(
    "AloftNodeJSON",
    [
      "Aloft", "AloftAtomics", "AloftCluster", "AloftJSON", "AloftJSONCodec", "AloftMembership",
      "AloftNode", "AloftSessionClient",
    ]),
  module(
    "AloftMCPC",
    [
      "Aloft", "AloftAtomics", "AloftC", "AloftEngine", "AloftHTTP", "AloftMCPCore", "AloftSystem",
      "CAloft",
    ]),
  module(
    "AloftNodeMCPC",
    [
      "Aloft", "AloftC", "AloftMCPC", "AloftMCPCore", "AloftNode", "AloftNodeC", "AloftNodeMCP",
      "CAloft",
    ]),
  // A node as a program of its own, and questions to it.
  program("aloft-node", ["NodeCommands"]),
  module(
    "NodeCommands",
    [
      "Aloft", "AloftAtomics", "AloftCluster", "AloftMembership", "AloftNode", "AloftOperations",
      "AloftPostgres", "AloftSystem", "CAloft", argumentParser,
    ] + nodeParts),
  // Puts a server of the Model Context Protocol that speaks on standard streams behind HTTP.
  program(
    "aloft-mcp",
    [
      "Aloft", "AloftHTTP", "AloftMCP", "AloftNode", "AloftNodeMCP", "NodeCommands",
      "AloftFigures", "AloftSystem", "AloftTLS", "CAloftLoop", argumentParser, unixSignals,
      "AloftJWT", "AloftOperations", "CCurl",
    ]),
]

let folders: [String: [String]] = [
  "Runtime": [
    "Aloft", "AloftAtomics", "AloftC", "AloftDeflate", "AloftEngine", "AloftFigures", "AloftHTTP",
    "AloftHTTPCodec", "AloftJSONCodec", "AloftPool", "AloftQueue", "AloftRegistry",
    "AloftSupervision", "AloftSystem", "AloftTLS", "AloftTLSC", "AloftTLSSession", "AloftUV",
  ],
  "Simulation": [
    "AloftSim", "AloftSimRandom", "AloftClusterSim", "AloftJournalSim", "AloftNodeSim", "aloft-sim",
  ],
  "MCP": [
    "AloftMCP", "AloftMCPC", "AloftMCPHTTPTypes", "AloftMCPTelemetry", "AloftNodeMCP",
    "AloftNodeMCPC", "aloft-mcp", "AloftJWT",
  ],
  "Integrations": [
    "AloftConfiguration", "AloftDistributed", "AloftJSON", "AloftNodeJSON", "AloftRuntimeService",
    "AloftService", "AloftTracing",
  ],
  "Cluster": [
    "AloftClientCore", "AloftCluster", "AloftLinks", "AloftLog", "AloftMembership", "AloftNode",
    "AloftNodeC", "AloftNodeHTTP", "AloftOperations", "AloftPostgres", "AloftRaft", "AloftSession",
    "AloftSessionClient", "AloftTopicStream", "NodeCommands", "aloft-node",
  ],
]
for target in modules where target.path == nil {
  target.path = folders.first { $0.value.contains(target.name) }.map {
    "Sources/\($0.key)/\(target.name)"
  }
}

// MARK: Benchmarks

let harness: [Dependency] = ["BenchHarness", "BenchSupport", "CBenchLoad", argumentParser]
let scenarios: [Dependency] = [
  "BenchCluster", "BenchClusterWorkloads", "BenchCore", "BenchCoreWorkloads", "BenchStructures",
]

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
  cProgram("process-worker", in: "Benchmarks/process-worker"),
  .executableTarget(
    name: "login-server", dependencies: ["Aloft", "AloftHTTP", "AloftNode"],
    path: "Benchmarks/login-server", swiftSettings: tested),
  cModule("CBenchLoad", in: "Benchmarks/load"),
  cModule("CBenchBricks", in: "Benchmarks/bricks", ["CUV"]),
  // Only what runs while time is measured is optimised.
  benchModule("Support", ["CBenchLoad", histogram], tested),
  benchModule("Harness", ["BenchSupport", "CBenchLoad", argumentParser], tested + unoptimised),
  benchModule("CoreWorkloads", harness + ["Aloft"], tested),
  benchModule("Core", harness + ["BenchCoreWorkloads"], tested + unoptimised),
  benchModule("Structures", harness + ["Aloft", "AloftAtomics", "CBenchBricks"], tested),
  benchModule(
    "ClusterWorkloads",
    harness + [
      "Aloft", "AloftHTTP", "AloftMCP", "AloftNode", "AloftSession", "AloftSessionClient",
      "AloftTLS", "AloftNodeHTTP", "BenchCoreWorkloads",
    ], tested),
  benchModule(
    "Cluster",
    harness + ["AloftNode", "AloftSystem", "BenchClusterWorkloads"], tested + unoptimised),
  // What script/stress runs before the rest is built, with the programs that it starts.
  .executableTarget(
    name: "aloft-bench-core",
    dependencies: harness + [
      "BenchCore", "BenchCoreWorkloads", "CAloft", "floor-epoll", "floor-uv", "process-worker",
    ], path: "Benchmarks/aloft-bench/CoreMain", swiftSettings: tested + unoptimised),
  .executableTarget(
    name: "aloft-bench",
    dependencies: harness + scenarios + ["CAloft", "login-server", "process-worker"],
    path: "Benchmarks/aloft-bench/Main", swiftSettings: tested + unoptimised),
]

// MARK: Examples

let examples: [Target] = [
  example("example-echo", ["Aloft"]),
  example("example-calculator", ["Aloft", "AloftHTTP", "AloftMCP"]),
  example("example-tools", ["AloftMCP"]),
  example("example-films", ["Aloft", "AloftHTTP", "AloftMCP", "AloftNode", "AloftNodeMCP"]),
  example("example-workers", ["Aloft"]),
  example("example-pool", ["Aloft"]),
  example("example-lines", ["Aloft"]),
  example("example-farm", ["Aloft"]),
  example("example-counter", ["Aloft", "AloftDistributed", "AloftNode"]),
  example("example-hub", ["Aloft", "AloftNode"]),
  example("example-shop", ["Aloft", "AloftNode", "AloftNodeJSON"]),
  example("example-list", ["Aloft", "AloftNode"]),
  example("example-notes", ["Aloft", "AloftHTTP", "AloftNode"]),
  example("example-service", ["Aloft", "AloftHTTP", "AloftNode"]),
  example("example-room", ["Aloft"]),
  example("example-chat", ["Aloft", "AloftHTTP"], page: "chat.html"),
  example(
    "example-chat-cluster", ["Aloft", "AloftHTTP", "AloftNode", "AloftNodeHTTP", "AloftTLS"],
    page: "chat.html"),
  example("example-jobs", ["Aloft"]),
  example("example-crowd", ["Aloft"]),
  example("example-cart", ["Aloft", "AloftNode", "AloftNodeJSON"]),
  example("example-session", ["Aloft", "AloftNode", "AloftSessionClient"]),
]

// MARK: What tests use and start

let probes: [Target] = [
  // What the official conformance suite of tool servers wants to be served.
  .executableTarget(
    name: "example-fixture", dependencies: ["Aloft", "AloftHTTP", "AloftMCP"],
    path: "Tests/Support/example-fixture", packageAccess: false, swiftSettings: strict + unoptimised
  ),
  probe(
    "tool-probe", in: "ToolProbe", ["Aloft", "AloftHTTP", "AloftMCP", "AloftNode", "AloftNodeMCP"]),
  .systemLibrary(name: "CTutorialSQLite", path: "Tests/Support/CSQLite"),
  cModule("ModelFibers", in: "Tests/ModelFibers"),
  // A server for other people's clients, and a client of their servers: script/check clients.
  probe("web-probe", in: "WebProbe", ["Aloft", "AloftDeflate", "AloftHTTP", "AloftTLS"]),
  // Writes a log until it is killed.
  probe("log-writer", in: "LogWriter", ["AloftEngine", "AloftLog", "AloftMembership", "AloftUV"]),
  probe("robust-helper", in: "RobustHelper", ["Aloft"]),
  // Threads, locked state, seeded random numbers and free ports, for tests of all modules.
  support("TestSupport", ["AloftAtomics"], tested),
  // Records operations of many threads and judges whether their history is linearizable.
  support("Histories", [], tested),
  // Runs threads through every execution that the memory model allows.
  support("ModelChecker", ["AloftAtomics", "ModelFibers"], tested),
  // The files of this checkout, and programs that are run on them.
  support("Repository"),
  // Requests of tools' clients, as bytes.
  support("ToolWeb", ["Aloft"]),
  // Workers, waits and plain sockets, for the suites of `Aloft`.
  support("RuntimeSupport", ["Aloft", "TestSupport"]),
  // Owners of sessions on one log, in virtual time.
  support("SessionSupport", ["AloftSimRandom"] + clusterLogic),
  // Clusters of real nodes in the tests' process.
  support("NodeSupport", ["Aloft", "AloftNode", "TestSupport"]),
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
    "instruction-probe", in: "InstructionProbe",
    [
      "Aloft", "AloftAtomics", "AloftHTTP", "AloftMCP", "AloftNode", "AloftNodeMCP",
      "InstructionMarks",
    ]),
  probe("async-probe", in: "AsyncProbe", ["Aloft", "AloftSystem", "InstructionMarks"]),
  probe(
    "guide-probe", in: "GuideProbe",
    [
      "Aloft", "AloftHTTP", "AloftJWT", "AloftMCP", "AloftNode", "AloftNodeHTTP", "AloftNodeJSON",
      "AloftTLS", "InstructionMarks",
    ]),
  // A node with entities: script/chaos entities, and script/measure entities.
  probe("entity-probe", in: "EntityProbe", ["Aloft", "AloftNode", "AloftNodeJSON"]),
  // A runtime with more and more event loops: script/measure loops.
  probe("loops-probe", in: "LoopsProbe", ["Aloft"]),
  // Messages over a link between two loops, as fast as they go: script/measure link.
  probe(
    "link-probe", in: "LinkProbe",
    ["AloftEngine", "AloftLinks", "AloftMembership", "AloftUV", "CallCounters"]),
  // What sessions cost on a core of their own: script/measure sessions.
  probe(
    "session-probe", in: "SessionProbe",
    ["Aloft", "AloftMembership", "AloftNode", "AloftSession", "InstructionMarks"]),
]

// MARK: Test suites

let sessionWorld: [Dependency] = [
  "AloftMembership", "AloftSimRandom", "SessionSupport", "TestSupport",
]
let runtimeRig: [Dependency] = ["RuntimeSupport", "TestSupport"]
let nodeRig: [Dependency] = ["Aloft", "NodeSupport", "TestSupport"]

let suites: [Target] = [
  suite(
    "AloftAtomicsTests", of: ["AloftAtomics", "AloftSystem", "CAloftSystem"],
    ["Histories", "TestSupport"], tested),
  suite(
    "AloftAtomicsModelTests", of: ["AloftAtomics"], ["Histories", "ModelChecker", "ModelFibers"],
    tested),
  suite(
    "AloftReadCacheModelTests", of: [],
    ["AloftAtomics", "ModelChecker", "ModelFibers"] + clusterLogic, tested),
  suite("AloftQueueTests", of: ["AloftQueue"], ["AloftAtomics", "Histories", "TestSupport"]),
  suite("AloftRegistryTests", of: ["AloftRegistry"], ["AloftAtomics", "Histories", "TestSupport"]),
  suite("AloftPoolTests", of: ["AloftPool"], ["AloftAtomics", "Histories", "TestSupport"]),
  suite("AloftSupervisionTests", of: ["AloftSupervision"]),
  suite(
    "AloftMembershipTests", of: ["AloftClusterSim", "AloftMembership", "AloftSimRandom"],
    ["AloftAtomics"]),
  suite("AloftSessionTests", of: ["AloftSession"], sessionWorld),
  suite("AloftSessionOwnerTests", of: ["AloftSession"], sessionWorld),
  suite("AloftSessionHistoryTests", of: ["AloftSession"], sessionWorld),
  suite(
    "AloftPartitionTests", of: ["AloftJournalSim", "AloftPostgres", "AloftSession"],
    sessionWorld),
  suite(
    "AloftNodeSimTests",
    of: ["AloftClientCore", "AloftCluster", "AloftNodeSim", "AloftPostgres", "aloft-sim"],
    ["AloftEngine", "AloftLog", "AloftSim", "TestSupport"] + clusterLogic),
  suite(
    "AloftRaftCoreTests", of: ["AloftClusterSim", "AloftRaft"],
    ["AloftMembership", "AloftSimRandom", "CAloftSystem"], tested),
  suite(
    "AloftEngineTests", of: ["AloftEngine", "AloftSim"],
    ["AloftAtomics", "AloftSimRandom", "TestSupport"] + loopLogic),
  suite(
    "AloftRaftTests", of: ["AloftLog", "log-writer"],
    ["AloftEngine", "AloftMembership", "AloftRaft", "AloftUV", "TestSupport"]),
  suite(
    "AloftClusterTests", of: ["AloftClientCore", "AloftCluster", "AloftLinks", "AloftTLSSession"],
    ["AloftAtomics", "AloftEngine", "AloftLog", "AloftQueue", "AloftSystem", "AloftUV"]
      + ["TestSupport"] + clusterLogic),
  // Their programs are in Tests/c, and link the libraries.
  suite("AloftCTests", of: ["AloftC", "AloftTLSC", "CAloft"], ["TestSupport"]),
  suite("AloftNodeCTests", of: ["AloftNodeC", "CAloft"], ["AloftCTests"]),
  suite("AloftMCPCTests", of: ["AloftMCPC", "AloftNodeMCPC", "CAloft"], ["AloftCTests"]),
  suite(
    "AloftUVTests", of: ["AloftUV", "CAloftLoop"], ["AloftAtomics", "AloftEngine", "TestSupport"]),
  suite("AloftTests", of: ["Aloft"], ["AloftAtomics"] + runtimeRig),
  suite("AloftConnectionTests", of: ["Aloft"], ["AloftEngine", "AloftUV"] + runtimeRig),
  suite("AloftLeaseTests", of: ["Aloft"], ["AloftSystem"] + runtimeRig),
  suite("AloftWorkerTests", of: ["Aloft", "process-worker"], runtimeRig),
  suite(
    "AloftHTTPTests", of: ["AloftDeflate", "AloftHTTP", "AloftHTTPCodec", "example-chat"],
    ["Aloft", "TestSupport"], excluding: ["ChatClusterStories.swift"]),
  suite("ChatClusterTests", of: ["example-chat-cluster"], ["TestSupport"]),
  suite(
    "AloftTLSTests", of: ["AloftTLS", "AloftTLSSession"], ["Aloft", "AloftHTTP", "TestSupport"]),
  suite(
    "AloftNodeTests", of: ["AloftNode"],
    ["AloftCluster", "AloftHTTP", "AloftMembership"] + nodeRig),
  suite(
    "AloftNodeSessionTests", of: ["AloftNode", "AloftNodeHTTP", "AloftTopicStream"],
    ["AloftClientCore", "AloftCluster", "AloftHTTP", "AloftLog", "AloftSystem"] + clusterLogic
      + nodeRig),
  suite(
    "AloftNodeProgramTests", of: ["NodeCommands", "aloft-node"],
    ["AloftNode", "AloftSessionClient"] + nodeRig),
  suite(
    "AloftOperationsTests", of: ["AloftFigures", "AloftOperations"],
    ["Aloft", "AloftHTTP", "AloftHTTPCodec", "AloftNode", "AloftTLS", "TestSupport"]),
  suite(
    "AloftSessionClientTests", of: ["AloftSessionClient"],
    [
      "Aloft", "AloftClientCore", "AloftCluster", "AloftEngine", "AloftNode", "AloftNodeC",
      "AloftSession", "CAloft", "TestSupport",
    ]),
  suite(
    "AloftServiceTests", of: ["AloftRuntimeService", "AloftService"],
    [
      "Aloft", "AloftNode", logging, metrics, metricsTestKit, serviceLifecycle,
      serviceLifecycleTestKit,
    ]),
  suite(
    "AloftTracingTests", of: ["AloftTracing"], ["Aloft", "AloftNode", inMemoryTracing, tracing]),
  suite(
    "AloftConfigurationTests", of: ["AloftConfiguration"], ["Aloft", "AloftNode", configuration]),
  suite(
    "AloftMCPTests",
    of: ["AloftJWT", "AloftMCP", "AloftMCPCore", "aloft-mcp", "example-fixture"],
    [
      "Aloft", "AloftAtomics", "AloftHTTP", "AloftSystem", "AloftTLS", "COpenSSL",
      "example-calculator", "TestSupport", "ToolWeb", argumentParser,
    ]),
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
    [
      "Aloft", "AloftClusterSim", "AloftHTTP", "AloftMCP", "AloftMembership", "AloftNode",
      "TestSupport", "ToolWeb",
    ]),
  suite(
    "AloftJSONTests", of: ["AloftJSON", "AloftJSONCodec", "AloftNodeJSON"],
    [
      "Aloft", "AloftCluster", "AloftEngine", "AloftNode", "AloftNodeSim", "AloftSessionClient",
      "AloftSim", "TestSupport",
    ]),
  suite("AloftDistributedTests", of: ["AloftDistributed"], ["Aloft", "AloftNode"]),
  suite(
    "BenchTests",
    of: [
      "BenchCluster", "BenchClusterWorkloads", "BenchCore", "BenchCoreWorkloads", "BenchHarness",
      "BenchStructures", "BenchSupport", "CBenchLoad", "aloft-bench",
    ], ["AloftSystem", "TestSupport", argumentParser]),
  suite("AloftRobustnessTests", of: ["robust-helper"], ["Aloft", "TestSupport"]),
  suite(
    "ExampleTests", of: examples.map(\.name),
    ["AloftC", "AloftNodeC", "Repository", "TestSupport"]),
  suite("TidyTests", of: [], ["Repository", "TestSupport"]),
]

// MARK: Tiers

// `script/test` builds and tests one tier after the other. No target depends on a higher tier, and
// the runtime's depend on no other package. A target that neither list names is in the rest.
let runtimeTier: Set<String> = [
  "CUV", "COpenSSL", "CZlib", "CAloft", "CAloftLoop", "CAloftSystem",
  "AloftSystem", "AloftAtomics", "AloftQueue", "AloftRegistry", "AloftPool", "AloftSupervision",
  "AloftEngine", "AloftUV", "AloftSim", "AloftSimRandom", "AloftFigures", "Aloft", "AloftC",
  "AloftHTTP", "AloftHTTPCodec", "AloftDeflate", "AloftTLS", "AloftTLSC", "AloftTLSSession",
  // Its suites, and what they use and start.
  "AloftAtomicsTests", "AloftAtomicsModelTests", "AloftQueueTests", "AloftRegistryTests",
  "AloftPoolTests", "AloftSupervisionTests", "AloftEngineTests", "AloftUVTests", "AloftTests",
  "AloftConnectionTests", "AloftLeaseTests", "AloftWorkerTests", "AloftRobustnessTests",
  "AloftHTTPTests", "AloftTLSTests", "AloftCTests",
  "Histories", "ModelChecker", "ModelFibers", "RuntimeSupport", "TestSupport",
  "example-chat", "process-worker", "robust-helper",
]
let clusterTier: Set<String> = [
  "CAloftVersion", "AloftMembership", "AloftSession", "AloftRaft",
  "AloftLinks", "AloftLog", "AloftPostgres", "AloftClientCore", "AloftCluster", "AloftNode",
  "AloftNodeC", "AloftNodeHTTP", "AloftTopicStream", "AloftSessionClient", "AloftOperations",
  "AloftJSONCodec",
  "NodeCommands", "aloft-node", "AloftClusterSim", "AloftJournalSim", "AloftNodeSim", "aloft-sim",
  // Its suites, and what they use and start.
  "AloftMembershipTests", "AloftRaftCoreTests", "AloftRaftTests", "AloftSessionTests",
  "AloftSessionOwnerTests", "AloftSessionHistoryTests", "AloftReadCacheModelTests",
  "AloftPartitionTests", "AloftNodeSimTests", "AloftClusterTests", "AloftNodeTests",
  "AloftNodeSessionTests", "AloftNodeProgramTests", "AloftSessionClientTests",
  "AloftOperationsTests", "AloftNodeCTests", "ChatClusterTests",
  "NodeSupport", "SessionSupport", "example-chat-cluster", "log-writer",
]

// MARK: The package

let package = Package(
  name: "aloft",
  products: [
    .library(name: "Aloft", targets: ["Aloft"]),
    // HTTP/1.1 and WebSocket, for browsers and all who speak like them.
    .library(name: "AloftHTTP", targets: ["AloftHTTP"]),
    // Compressed messages of WebSockets, by zlib.
    .library(name: "AloftDeflate", targets: ["AloftDeflate"]),
    // Encrypted connections, by OpenSSL.
    .library(name: "AloftTLS", targets: ["AloftTLS"]),
    .library(name: "AloftNode", targets: ["AloftNode"]),
    // A cluster's topics for browsers.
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
    // `Codable` values as JSON, for messages and connections; and for clusters, too. These
    // need Foundation.
    .library(name: "AloftJSON", targets: ["AloftJSON"]),
    .library(name: "AloftMCP", targets: ["AloftMCP", "AloftMCPCore"]),
    // A tool server as a route of another web framework, by swift-http-types.
    .library(name: "AloftMCPHTTPTypes", targets: ["AloftMCPHTTPTypes"]),
    // Its calls in swift-log, swift-metrics and swift-distributed-tracing.
    .library(name: "AloftMCPTelemetry", targets: ["AloftMCPTelemetry"]),
    // Verifies JSON Web Tokens, by OpenSSL.
    .library(name: "AloftJWT", targets: ["AloftJWT"]),
    .library(name: "AloftNodeMCP", targets: ["AloftNodeMCP", "AloftMCP", "AloftMCPCore"]),
    .library(name: "AloftNodeJSON", targets: ["AloftNodeJSON"]),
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
  targets: modules + bench + examples + probes + suites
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
case "runtime": keep(runtimeTier)
case "cluster": keep(runtimeTier.union(clusterTier))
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
