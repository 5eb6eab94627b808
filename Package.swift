// swift-tools-version: 6.3
import PackageDescription

// The project's own builds leave no warning standing. A newer compiler's warnings are no errors to
// somebody who only uses the package. No variable changes how a release build is compiled: the one
// that is tested is the one that users get.
let isOwnBuild = Context.environment["ALOFT_STRICT"] != nil
let inDebug = BuildSettingCondition.when(configuration: .debug)
let checked: [SwiftSetting] = isOwnBuild ? [.treatAllWarnings(as: .error, inDebug)] : []
// Every Swift target of ours is held to the same rules: language mode 6, strict memory safety, and
// imports that are internal unless they say otherwise.
let strict: [SwiftSetting] =
  [.swiftLanguageMode(.v6), .strictMemorySafety()] + checked + [
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
  ]
// Tests reach into raw memory all the time; marking each use would hide what they show.
// What is deprecated is still promised, and so tested.
let tested: [SwiftSetting] =
  [.swiftLanguageMode(.v6)] + checked
  + (isOwnBuild ? [.treatWarning("DeprecatedDeclaration", as: .warning, inDebug)] : [])
// Model checking and judging histories take minutes where nothing is optimised.
let optimised: [SwiftSetting] =
  Context.environment["ALOFT_OPTIMISE"] == nil ? [] : [.unsafeFlags(["-O"], inDebug)]
let searching = tested + optimised
// The simulation runs millions of steps in tests, too.
let simulated = strict + optimised
let strictC: [CSetting] =
  [.define("_GNU_SOURCE")] + (isOwnBuild ? [.treatAllWarnings(as: .error, inDebug)] : [])
  + [.enableWarning("all"), .enableWarning("extra")]

// Clusters keep their log with libraft where it is installed. ALOFT_LIBRAFT=0 leaves it out, for
// programs that aren't to link it.
let linksLibraft = Context.environment["ALOFT_LIBRAFT"] != "0"
let libraft: [Target.Dependency] = linksLibraft ? ["CRaft"] : []
let libraftC = strictC + (linksLibraft ? [] : [.define("ALOFT_WITHOUT_LIBRAFT")])

// Programs without a cluster neither build nor link the logic of clusters.
let loopLogic: [Target.Dependency] = [
  "AloftQueue", "AloftRegistry", "AloftPool", "AloftSupervision",
]
let logic: [Target.Dependency] = loopLogic + ["AloftMembership", "AloftSession"]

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
    .library(name: "AloftOperations", targets: ["AloftOperations"]),
    .library(name: "AloftSessionClient", targets: ["AloftSessionClient"]),
    .library(name: "AloftService", targets: ["AloftService"]),
    // What of it needs no cluster, and so neither libraft nor OpenSSL.
    .library(name: "AloftRuntimeService", targets: ["AloftRuntimeService"]),
    .library(name: "AloftConfiguration", targets: ["AloftConfiguration"]),
    .library(name: "AloftTracing", targets: ["AloftTracing"]),
    .library(name: "AloftDistributed", targets: ["AloftDistributed"]),
    // `Codable` values as JSON, for messages and connections; and for clusters, too. These alone
    // need Foundation.
    .library(name: "AloftJSON", targets: ["AloftJSON"]),
    .library(name: "AloftMCP", targets: ["AloftMCP"]),
    .library(name: "AloftNodeMCP", targets: ["AloftNodeMCP"]),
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
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.5.0"),
    .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.2.0"),
    .package(url: "https://github.com/apple/swift-configuration", from: "1.4.0", traits: []),
    .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.6.0"),
    .package(url: "https://github.com/apple/swift-metrics", from: "2.5.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.6.0"),
  ],
  targets: [
    // Floor 0: the system.
    .systemLibrary(
      name: "CUV", path: "CSources/uv", pkgConfig: "libuv", providers: [.apt(["libuv1-dev"])]),
    .systemLibrary(
      name: "CRaft", path: "CSources/libraft", pkgConfig: "raft",
      providers: [.apt(["libraft-dev"])]),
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
        "CSources/abi/aloft_tls.map", "CSources/files", "CSources/intrinsics", "CSources/libraft",
        "CSources/loop", "CSources/openssl", "CSources/raft", "CSources/uv", "CSources/zlib",
        "LICENSE", "README.md", "Sources", "Tests", "docs", "packaging", "script",
      ],
      sources: ["CSources/abi"], publicHeadersPath: "include", cSettings: strictC),

    // Floor 1: bricks.
    .target(name: "CAloftIntrinsics", path: "CSources/intrinsics", cSettings: strictC),
    .target(name: "AloftAtomics", dependencies: ["CAloftIntrinsics"], swiftSettings: strict),
    .target(
      name: "CAloftLoop", dependencies: ["CUV"], path: "CSources/loop",
      publicHeadersPath: "include", cSettings: strictC,
      // Also where there is no pkg-config to name it.
      linkerSettings: [.linkedLibrary("uv")]),

    // Texts, values and files as people write them.
    .target(name: "AloftText", swiftSettings: strict),
    // Their certificates and keys, in OpenSSL's form.
    .target(
      name: "AloftCertificates", dependencies: ["AloftText", "COpenSSL"], swiftSettings: strict),

    .target(
      name: "CAloftFiles", path: "CSources/files", publicHeadersPath: "include",
      cSettings: strictC),
    .target(
      name: "CAloftRaft", dependencies: ["CAloftFiles", "CUV"] + libraft, path: "CSources/raft",
      publicHeadersPath: "include", cSettings: libraftC),

    // Floor 2: logic, pure and synchronous: events in, actions out.
    .target(
      name: "AloftQueue", dependencies: ["AloftAtomics"],
      // For a message's `bytes`, a span that ends with it.
      swiftSettings: strict + [.enableExperimentalFeature("Lifetimes")]),
    .target(name: "AloftRegistry", dependencies: ["AloftAtomics"], swiftSettings: strict),
    .target(name: "AloftPool", dependencies: ["AloftAtomics"], swiftSettings: strict),
    .target(name: "AloftSupervision", dependencies: ["AloftAtomics"], swiftSettings: strict),
    .target(name: "AloftMembership", dependencies: ["AloftAtomics"], swiftSettings: strict),
    .target(
      name: "AloftSession", dependencies: ["AloftAtomics", "AloftMembership"],
      swiftSettings: strict),
    // Raft and its storage, as it runs in nodes and in the simulator.
    .target(name: "AloftRaft", dependencies: ["AloftMembership"], swiftSettings: simulated),

    // HTTP/1.1 and WebSocket, as bytes in and events out.
    .target(name: "AloftHTTPCodec", swiftSettings: strict),

    // Floor 3: the engine.
    .target(name: "AloftEngine", dependencies: ["AloftAtomics"] + loopLogic, swiftSettings: strict),

    // One encrypted connection, by OpenSSL: for programs' own, for links and for clients of nodes.
    .target(
      name: "AloftTLSSession", dependencies: ["AloftCertificates", "AloftEngine", "COpenSSL"],
      swiftSettings: strict),

    // Floor 4: wings, which never import each other.
    .target(
      name: "AloftUV", dependencies: ["AloftAtomics", "AloftEngine", "CAloftLoop"] + loopLogic,
      swiftSettings: strict),
    .target(
      name: "AloftSim", dependencies: ["AloftAtomics", "AloftEngine", "AloftRaft"] + logic,
      swiftSettings: simulated),

    .target(
      name: "AloftCluster",
      dependencies: [
        "AloftAtomics", "AloftCertificates", "AloftEngine", "AloftRaft", "AloftText",
        "AloftTLSSession", "CAloftFiles", "CAloftRaft", "COpenSSL",
      ] + logic,
      swiftSettings: strict),

    // Simulates clusters from seeds, and replays one.
    .executableTarget(
      name: "aloft-sim",
      dependencies: [
        "AloftRaft", "AloftSession", "AloftSim",
        .product(name: "ArgumentParser", package: "swift-argument-parser"),
      ],
      swiftSettings: strict),

    // Floor 5: the rim.
    .target(
      name: "Aloft", dependencies: ["AloftAtomics", "AloftEngine", "AloftUV"] + loopLogic,
      // For the `bytes` of a span, which end with it.
      swiftSettings: strict + [.enableExperimentalFeature("Lifetimes")]),
    .target(
      name: "AloftHTTP", dependencies: ["Aloft", "AloftAtomics", "AloftHTTPCodec"],
      swiftSettings: strict),
    .target(
      name: "AloftDeflate", dependencies: ["AloftHTTP", "AloftHTTPCodec", "CZlib"],
      swiftSettings: strict),
    .target(
      name: "AloftTLS",
      dependencies: [
        "Aloft", "AloftAtomics", "AloftCertificates", "AloftEngine", "AloftText", "AloftTLSSession",
        "COpenSSL",
      ],
      swiftSettings: strict),
    .target(
      name: "AloftC",
      dependencies: [
        "Aloft", "AloftAtomics", "AloftEngine", "AloftHTTP", "AloftHTTPCodec", "AloftUV", "CAloft",
        "CUV",
      ] + loopLogic,
      swiftSettings: strict),

    .target(
      name: "AloftTLSC", dependencies: ["Aloft", "AloftC", "AloftEngine", "AloftTLS", "CAloft"],
      swiftSettings: strict),

    // AloftTLSC is for its library's users, and not for itself.
    .target(
      name: "AloftNodeC",
      dependencies: [
        "AloftAtomics", "AloftC", "AloftCluster", "AloftEngine", "AloftTLSC", "CAloft",
      ] + logic,
      swiftSettings: strict),

    .target(
      name: "AloftNode",
      dependencies: ["Aloft", "AloftAtomics", "AloftCluster", "AloftEngine", "AloftText"] + logic,
      swiftSettings: strict),

    // Figures of runtimes and pools, under the names by which operators know them.
    .target(name: "AloftFigures", dependencies: ["Aloft"], swiftSettings: strict),

    // What operators look at over HTTP: figures, health, a live page.
    .target(
      name: "AloftOperations",
      dependencies: [
        "Aloft", "AloftAtomics", "AloftCluster", "AloftFigures", "AloftHTTPCodec", "AloftNode",
      ],
      resources: [.embedInCode("Page/live.html")], swiftSettings: strict),

    // Uses a cluster's sessions from outside of it.
    .target(
      name: "AloftSessionClient",
      dependencies: ["Aloft", "AloftAtomics", "AloftCluster", "AloftEngine", "AloftNode"] + logic,
      swiftSettings: strict),

    // Runtimes and nodes in the ecosystem's own terms: who links Aloft alone pays for none of it.
    .target(
      name: "AloftRuntimeService",
      dependencies: [
        "Aloft", "AloftFigures",
        .product(name: "Logging", package: "swift-log"),
        .product(name: "Metrics", package: "swift-metrics"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
      ],
      swiftSettings: strict),
    .target(
      name: "AloftService",
      dependencies: [
        "Aloft", "AloftNode", "AloftOperations", "AloftRuntimeService",
        .product(name: "Logging", package: "swift-log"),
        .product(name: "Metrics", package: "swift-metrics"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
      ],
      swiftSettings: strict),

    // Spans that go from node to node, by swift-distributed-tracing.
    .target(
      name: "AloftTracing",
      dependencies: [
        "Aloft", "AloftNode",
        .product(name: "Instrumentation", package: "swift-distributed-tracing"),
        .product(name: "Tracing", package: "swift-distributed-tracing"),
      ],
      swiftSettings: strict),

    // Options from files, variables and all else that swift-configuration reads.
    .target(
      name: "AloftConfiguration",
      dependencies: [
        "Aloft", "AloftCluster", "AloftNode", "AloftText",
        .product(name: "Configuration", package: "swift-configuration"),
      ],
      swiftSettings: strict),

    // Distributed actors that live on nodes.
    .target(
      name: "AloftDistributed", dependencies: ["Aloft", "AloftNode"], swiftSettings: strict),

    // `Codable` values as JSON. Nothing else depends on these, for they load Foundation.
    .target(name: "AloftJSON", dependencies: ["Aloft"], swiftSettings: strict),
    .target(
      name: "AloftMCP", dependencies: ["Aloft", "AloftAtomics", "AloftHTTP", "AloftHTTPCodec"],
      swiftSettings: strict),
    // The same server on a cluster, whose nodes take each other's tasks over.
    .target(
      name: "AloftNodeMCP", dependencies: ["AloftAtomics", "AloftMCP", "AloftNode"],
      swiftSettings: strict),
    .target(
      name: "AloftNodeJSON",
      dependencies: ["Aloft", "AloftJSON", "AloftNode", "AloftSessionClient"],
      swiftSettings: strict),

    .target(
      name: "AloftMCPC",
      dependencies: [
        "Aloft", "AloftAtomics", "AloftC", "AloftEngine", "AloftHTTP", "AloftMCP", "CAloft",
      ],
      swiftSettings: strict),
    .target(
      name: "AloftNodeMCPC",
      dependencies: [
        "Aloft", "AloftC", "AloftMCP", "AloftMCPC", "AloftNode", "AloftNodeC", "AloftNodeMCP",
        "CAloft",
      ],
      swiftSettings: strict),

    // A node as a program of its own, and questions to it.
    .executableTarget(
      name: "aloft-node", dependencies: ["AloftNodeProgram"], swiftSettings: strict),
    .target(
      name: "AloftNodeProgram",
      dependencies: [
        "Aloft", "AloftAtomics", "AloftCluster", "AloftMembership", "AloftNode", "AloftOperations",
        "AloftText", "CAloft",
        .product(name: "ArgumentParser", package: "swift-argument-parser"),
      ],
      swiftSettings: strict),

    // Puts a server of the Model Context Protocol that speaks on standard streams behind HTTP.
    .executableTarget(
      name: "aloft-mcp",
      dependencies: [
        "Aloft", "AloftHTTP", "AloftMCP", "AloftNode", "AloftNodeMCP", "AloftNodeProgram",
        "AloftText", "AloftTLS",
        .product(name: "ArgumentParser", package: "swift-argument-parser"),
        .product(name: "UnixSignals", package: "swift-service-lifecycle"),
      ],
      swiftSettings: strict),

    // The bench, the plain C servers that it holds itself against, and its load generator.
    .executableTarget(
      name: "floor-epoll", path: "Benchmarks/floor-epoll", cSettings: strictC),
    .executableTarget(
      name: "floor-uv", dependencies: ["CUV"], path: "Benchmarks/floor-uv", cSettings: strictC),
    .executableTarget(
      name: "floor-raft", dependencies: ["CUV"] + libraft, path: "Benchmarks/floor-raft",
      cSettings: libraftC),
    .executableTarget(
      name: "raft-probe", dependencies: ["CAloftRaft"], path: "Benchmarks/raft-probe",
      cSettings: strictC),
    .executableTarget(
      name: "process-worker", path: "Benchmarks/process-worker", cSettings: strictC),
    .target(
      name: "CBenchLoad", path: "Benchmarks/load", publicHeadersPath: "include",
      cSettings: strictC),
    .target(
      name: "CBenchBricks", dependencies: ["CUV"], path: "Benchmarks/bricks",
      publicHeadersPath: "include", cSettings: strictC),
    .executableTarget(
      name: "aloft-bench",
      dependencies: [
        "Aloft", "AloftAtomics", "AloftHTTP", "AloftMCP", "AloftNode", "AloftSessionClient",
        "AloftTLS", "CAloft", "CBenchLoad", "CBenchBricks", "process-worker",
        .product(name: "ArgumentParser", package: "swift-argument-parser"),
        .product(name: "Histogram", package: "hdrhistogram-swift"),
      ],
      path: "Benchmarks/aloft-bench",
      swiftSettings: tested),

    // README's Swift example; links Aloft alone, so TidyTests sees what that drags in.
    .executableTarget(
      name: "example-echo", dependencies: ["Aloft"], path: "Benchmarks/example-echo",
      swiftSettings: strict),

    // README's example of a tool.
    .executableTarget(
      name: "example-calculator", dependencies: ["Aloft", "AloftHTTP", "AloftMCP"],
      path: "Benchmarks/example-calculator", swiftSettings: strict),

    // The example of docs/MCP.md.
    .executableTarget(
      name: "example-tools", dependencies: ["AloftMCP"], path: "Benchmarks/example-tools",
      swiftSettings: strict),

    // What the official conformance suite of tool servers wants to be served.
    .executableTarget(
      name: "example-fixture", dependencies: ["Aloft", "AloftHTTP", "AloftMCP"],
      path: "Benchmarks/example-fixture", swiftSettings: strict),

    // A tool on three processes, of which any may be killed while it works.
    .executableTarget(
      name: "example-films",
      dependencies: ["Aloft", "AloftHTTP", "AloftMCP", "AloftNode", "AloftNodeMCP"],
      path: "Benchmarks/example-films", swiftSettings: strict),

    // README's example of a supervised worker with a name.
    .executableTarget(
      name: "example-workers", dependencies: ["Aloft"], path: "Benchmarks/example-workers",
      swiftSettings: strict),

    // A pool of connections to a redis server, whose test starts one.
    .executableTarget(
      name: "example-pool", dependencies: ["Aloft"], path: "Benchmarks/example-pool",
      swiftSettings: strict),

    // Lines over TCP, a task for each connection.
    .executableTarget(
      name: "example-lines", dependencies: ["Aloft"], path: "Benchmarks/example-lines",
      swiftSettings: strict),

    // Jobs dealt out among supervised workers that fail now and then.
    .executableTarget(
      name: "example-farm", dependencies: ["Aloft"], path: "Benchmarks/example-farm",
      swiftSettings: strict),

    // A distributed actor that is used from several processes.
    .executableTarget(
      name: "example-counter", dependencies: ["Aloft", "AloftDistributed", "AloftNode"],
      path: "Benchmarks/example-counter", swiftSettings: strict),

    // The tutorial's program: a session that three processes share, and that survives any of them.
    .executableTarget(
      name: "example-list", dependencies: ["Aloft", "AloftNode"], path: "Benchmarks/example-list",
      swiftSettings: strict),

    // A chat of 2,000 members, of which one never reads.
    .executableTarget(
      name: "example-room", dependencies: ["Aloft"], path: "Benchmarks/example-room",
      swiftSettings: strict),

    // A chat in the browser, over WebSocket.
    .executableTarget(
      name: "example-chat", dependencies: ["Aloft", "AloftHTTP"], path: "Benchmarks/example-chat",
      resources: [.embedInCode("chat.html")], swiftSettings: strict),

    // The same on three nodes, whose users stay when one is killed.
    .executableTarget(
      name: "example-chat-cluster", dependencies: ["Aloft", "AloftHTTP", "AloftNode", "AloftTLS"],
      path: "Benchmarks/example-chat-cluster", resources: [.embedInCode("chat.html")],
      swiftSettings: strict),

    // Jobs for an upstream that goes away and comes back.
    .executableTarget(
      name: "example-jobs", dependencies: ["Aloft"], path: "Benchmarks/example-jobs",
      swiftSettings: strict),

    // 500 tasks on 10 connections, of which a third is cancelled.
    .executableTarget(
      name: "example-crowd", dependencies: ["Aloft"], path: "Benchmarks/example-crowd",
      swiftSettings: strict),

    // Shopping carts on three processes, each of which may be killed.
    .executableTarget(
      name: "example-cart", dependencies: ["Aloft", "AloftNode", "AloftNodeJSON"],
      path: "Benchmarks/example-cart", swiftSettings: strict),

    // A session that outlives its process, and its client.
    .executableTarget(
      name: "example-session", dependencies: ["Aloft", "AloftNode", "AloftSessionClient"],
      path: "Benchmarks/example-session", swiftSettings: strict),

    // Tests.
    .target(
      name: "ModelFibers", path: "Tests/ModelFibers", publicHeadersPath: "include",
      cSettings: strictC),
    // Threads, locked state, seeded random numbers and free ports, for tests of all modules.
    .target(
      name: "TestSupport", path: "Tests/Support/TestSupport", swiftSettings: searching),
    // Records operations of many threads and judges whether their history is linearizable.
    .target(name: "Histories", path: "Tests/Support/Histories", swiftSettings: searching),
    .testTarget(
      name: "AloftAtomicsTests",
      dependencies: ["AloftAtomics", "Histories", "ModelFibers", "TestSupport"],
      swiftSettings: searching),
    .testTarget(
      name: "AloftQueueTests",
      dependencies: ["AloftAtomics", "AloftQueue", "Histories", "TestSupport"],
      swiftSettings: tested),
    .testTarget(
      name: "AloftRegistryTests",
      dependencies: ["AloftAtomics", "AloftRegistry", "Histories", "TestSupport"],
      swiftSettings: tested),
    .testTarget(
      name: "AloftPoolTests",
      dependencies: ["AloftAtomics", "AloftPool", "Histories", "TestSupport"],
      swiftSettings: tested),
    .testTarget(
      name: "AloftSupervisionTests", dependencies: ["AloftSupervision"], swiftSettings: tested),
    .testTarget(
      name: "AloftMembershipTests", dependencies: ["AloftMembership", "AloftSim"],
      swiftSettings: tested),
    .testTarget(
      name: "AloftSessionTests",
      dependencies: ["AloftMembership", "AloftSession", "AloftSim", "Histories"],
      swiftSettings: tested),
    .testTarget(
      name: "AloftRaftCoreTests", dependencies: ["AloftMembership", "AloftRaft", "AloftSim"],
      swiftSettings: searching),
    .testTarget(
      name: "AloftEngineTests",
      dependencies: ["AloftAtomics", "AloftEngine", "AloftSim", "Histories"] + logic,
      swiftSettings: tested),
    .testTarget(
      name: "AloftRaftTests",
      dependencies: [
        "AloftCluster", "AloftEngine", "AloftUV", "CAloftRaft", "log-writer", "TestSupport",
      ] + logic,
      swiftSettings: tested),
    .testTarget(
      name: "AloftClusterTests",
      dependencies: [
        "AloftAtomics", "AloftCluster", "AloftEngine", "AloftText", "AloftUV", "COpenSSL",
        "TestSupport",
      ] + logic,
      swiftSettings: tested),
    // Its programs are in Tests/c; they link the library, the tests don't.
    .testTarget(name: "AloftCTests", dependencies: ["TestSupport"], swiftSettings: tested),
    .testTarget(
      name: "AloftUVTests", dependencies: ["AloftEngine", "AloftUV", "TestSupport"],
      swiftSettings: tested),
    .testTarget(
      name: "AloftTests",
      dependencies: ["Aloft", "AloftEngine", "Histories", "TestSupport", "process-worker"],
      swiftSettings: tested),
    .testTarget(
      name: "AloftHTTPTests",
      dependencies: [
        "Aloft", "AloftDeflate", "AloftHTTP", "AloftHTTPCodec", "example-chat",
        "example-chat-cluster", "TestSupport",
      ],
      swiftSettings: tested),
    .testTarget(
      name: "AloftTLSTests", dependencies: ["Aloft", "AloftHTTP", "AloftTLS", "TestSupport"],
      swiftSettings: tested),
    .testTarget(
      name: "AloftNodeTests",
      dependencies: ["Aloft", "AloftNode", "AloftSessionClient", "TestSupport", "aloft-node"],
      swiftSettings: tested),
    .testTarget(
      name: "AloftOperationsTests",
      dependencies: [
        "Aloft", "AloftHTTPCodec", "AloftNode", "AloftOperations", "AloftTLS", "TestSupport",
      ],
      swiftSettings: tested),
    .testTarget(
      name: "AloftSessionClientTests",
      dependencies: [
        "Aloft", "AloftEngine", "AloftNode", "AloftSessionClient", "TestSupport", "aloft-node",
      ],
      swiftSettings: tested),
    .testTarget(
      name: "AloftServiceTests",
      dependencies: [
        "Aloft", "AloftNode", "AloftService",
        .product(name: "Logging", package: "swift-log"),
        .product(name: "Metrics", package: "swift-metrics"),
        .product(name: "MetricsTestKit", package: "swift-metrics"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        .product(name: "ServiceLifecycleTestKit", package: "swift-service-lifecycle"),
      ],
      swiftSettings: tested),
    .testTarget(
      name: "AloftTracingTests",
      dependencies: [
        "Aloft", "AloftNode", "AloftTracing",
        .product(name: "InMemoryTracing", package: "swift-distributed-tracing"),
        .product(name: "Tracing", package: "swift-distributed-tracing"),
      ],
      swiftSettings: tested),
    .testTarget(
      name: "AloftConfigurationTests",
      dependencies: [
        "Aloft", "AloftConfiguration", "AloftNode",
        .product(name: "Configuration", package: "swift-configuration"),
      ],
      swiftSettings: tested),
    // Requests of tools' clients, as bytes.
    .target(
      name: "ToolWeb", dependencies: ["Aloft"], path: "Tests/Support/ToolWeb",
      swiftSettings: tested),
    .testTarget(
      name: "AloftMCPTests",
      dependencies: [
        "Aloft", "AloftHTTP", "AloftMCP", "aloft-mcp", "example-calculator", "example-fixture",
        "TestSupport", "ToolWeb",
        .product(name: "ArgumentParser", package: "swift-argument-parser"),
      ],
      swiftSettings: tested),
    .testTarget(
      name: "AloftNodeMCPTests",
      dependencies: [
        "Aloft", "AloftHTTP", "AloftMCP", "AloftNode", "AloftNodeMCP", "example-films",
        "TestSupport",
        "ToolWeb",
      ],
      swiftSettings: tested),
    .testTarget(
      name: "AloftJSONTests",
      dependencies: ["Aloft", "AloftJSON", "AloftNode", "AloftNodeJSON", "AloftSessionClient"],
      swiftSettings: tested),
    .testTarget(
      name: "AloftDistributedTests", dependencies: ["Aloft", "AloftDistributed", "AloftNode"],
      swiftSettings: tested),
    .testTarget(
      name: "BenchTests", dependencies: ["aloft-bench", "CBenchLoad", "TestSupport"],
      swiftSettings: tested),
    // Counts allocations and reference counts of a running server: script/measure hotpath.
    .target(
      name: "CallCounters", path: "Tests/Support/CallCounters", publicHeadersPath: "include",
      cSettings: strictC),
    .executableTarget(
      name: "hotpath-probe", dependencies: ["Aloft", "CallCounters"],
      path: "Tests/Support/HotPathProbe", swiftSettings: tested),
    // What operations cost in instructions: script/measure instructions.
    .target(
      name: "InstructionMarks", path: "Tests/Support/InstructionMarks",
      publicHeadersPath: "include", cSettings: strictC),
    .executableTarget(
      name: "instruction-probe", dependencies: ["Aloft", "AloftAtomics", "InstructionMarks"],
      path: "Tests/Support/InstructionProbe", swiftSettings: tested),
    // A server for other people's clients, and a client of their servers: script/check clients.
    .executableTarget(
      name: "web-probe", dependencies: ["Aloft", "AloftDeflate", "AloftHTTP", "AloftTLS"],
      path: "Tests/Support/WebProbe", swiftSettings: tested),
    // A runtime with more and more event loops: script/measure loops.
    .executableTarget(
      name: "loops-probe", dependencies: ["Aloft"], path: "Tests/Support/LoopsProbe",
      swiftSettings: tested),
    // Messages over a link between two loops, as fast as they go: script/measure link.
    .executableTarget(
      name: "link-probe",
      dependencies: ["AloftCluster", "AloftEngine", "AloftUV", "CallCounters"] + logic,
      path: "Tests/Support/LinkProbe", swiftSettings: tested),
    .executableTarget(
      name: "raftlog-probe",
      dependencies: ["AloftCluster", "AloftEngine", "AloftMembership", "AloftUV"],
      path: "Tests/Support/RaftLogProbe", swiftSettings: tested),
    // Writes a log until it is killed.
    .executableTarget(
      name: "log-writer",
      dependencies: ["AloftCluster", "AloftEngine", "AloftMembership", "AloftUV"],
      path: "Tests/Support/LogWriter", swiftSettings: tested),
    // What sessions cost on a core of their own: script/measure sessions.
    .executableTarget(
      name: "session-probe",
      dependencies: ["AloftMembership", "AloftSession", "InstructionMarks"],
      path: "Tests/Support/SessionProbe", swiftSettings: tested),
    .executableTarget(
      name: "robust-helper", dependencies: ["Aloft"], path: "Tests/Support/RobustHelper",
      swiftSettings: tested),
    .testTarget(
      name: "AloftRobustnessTests", dependencies: ["Aloft", "robust-helper", "TestSupport"],
      swiftSettings: tested),
    // What earlier releases promised: a program against their Swift API, which sees of the modules
    // what another package sees; one against their C headers; and their data directories.
    .executableTarget(
      name: "released-api",
      dependencies: [
        "Aloft", "AloftDistributed", "AloftNode", "AloftOperations", "AloftService",
        "AloftSessionClient",
        .product(name: "Logging", package: "swift-log"),
        .product(name: "Metrics", package: "swift-metrics"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
      ],
      path: "Tests/Released/SwiftAPI", packageAccess: false,
      swiftSettings: [.swiftLanguageMode(.v6)]),
    .testTarget(name: "TidyTests", dependencies: ["TestSupport"], swiftSettings: tested),
  ]
)

// ALOFT_TARGETS="AloftPoolTests AloftUVTests" leaves those targets and what they need: that builds
// in a fraction of the time, for `script/sanitize` and for who works at a part.
if let targets = Context.environment["ALOFT_TARGETS"] {
  var needed: Set<String> = []
  var found = Set(targets.split(separator: " ").map(String.init))
  while !found.isEmpty {
    needed.formUnion(found)
    let dependencies = package.targets.filter { found.contains($0.name) }.flatMap(\.dependencies)
    found = Set(
      dependencies.compactMap {
        if case .byNameItem(let name, _) = $0 { name } else { nil }
      }
    ).subtracting(needed)
  }
  package.targets.removeAll { !needed.contains($0.name) }
  package.products.removeAll { !needed.contains($0.name) }
}
