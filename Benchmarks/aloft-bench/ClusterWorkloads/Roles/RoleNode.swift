import Aloft
import AloftNode
import ArgumentParser
import BenchSupport
import CBenchLoad
import Foundation
import Synchronization

/// A node of a cluster: says `booted NS`, then `ready ADDRESS` when it is a member, then a line for
/// each change of its cluster (`up COUNT NS`, `dead NODE NS`) and an answer to each order. Orders
/// are those of the peers' nodes (`Benchmarks/peers/zmq_node.c`), and `pairs`.
package struct RoleNode<Plugin: NodePlugin>: ParsableCommand {
  package static var configuration: CommandConfiguration {
    CommandConfiguration(
      commandName: "role-node", abstract: "A node under test.", shouldDisplay: false)
  }

  @Argument var name: String
  @Option(help: "The data directory.")
  var data: String
  @Option(help: "IP:PORT of a node to ask.")
  var seed: String?
  @Option(help: "IP:PORT to listen on.")
  var listen = "127.0.0.1:0"
  @Option(help: "IP:PORT that other nodes dial, if that is another one.")
  var advertise: String?
  @Flag(help: "Plain text to other machines is allowed.")
  var plaintext = false
  @Option(help: "fast, standard or relaxed.")
  var timing = "standard"
  @Option(help: "Its share of the slots.")
  var weight: UInt16 = 100
  @Flag(help: "It never votes.")
  var standby = false
  @Option(help: "The log makes a snapshot after so many entries, where its size allows it.")
  var snapshotEntries: UInt32?
  @Option(help: "Event loops.")
  var loops = 1
  @Option(help: "Connections to make room for.")
  var connections = 1024
  @Flag(help: "Each loop has a descriptor table of its own.")
  var privateDescriptors = false
  @Option(help: "Where clients of sessions connect; 0 lets the kernel choose.")
  var sessionPort: UInt16 = 0
  @Option(help: "PEM file of a certificate that all nodes show, and trust.")
  var certificate: String?
  @Option(help: "PEM file of its key.")
  var certificateKey = ""

  package init() {}

  package func run() throws {
    var runtimeOptions = Runtime.Options(eventLoops: loops, connectionsMax: connections)
    runtimeOptions.privateDescriptors = privateDescriptors
    let runtime = try Runtime(runtimeOptions)
    RoleOutput.say("booted \(monotonicNow())")
    let work = try NodeWork(runtime, name)
    let plugin = try Plugin(runtime, name: name)
    var options = NodeOptions(name: name, keys: [ClusterSettings.key], data: data)
    if let seed {
      options.seeds = try seed.split(separator: ",").map { try Self.address(String($0)) }
    }
    options.listen = try Self.address(listen)
    options.advertise = try advertise.map(Self.address)
    options.sessionListen = try Self.address("\(listen.prefix { $0 != ":" }):\(sessionPort)")
    if let certificate {
      let shown = try Self.read(certificate)
      options.tls = .init(
        certificate: shown, privateKey: try Self.read(certificateKey), authorities: shown)
    }
    options.plaintextOffLoopback = plaintext
    guard let timing = NodeOptions.Timing(rawValue: timing) else {
      throw BenchError("--timing wants fast, standard or relaxed")
    }
    options.timing = timing
    if let store: String = ClusterSettings.store {
      (options.store, options.data, options.seeds) = (store, "", [])
      options.cluster = URL(fileURLWithPath: data).deletingLastPathComponent().lastPathComponent
      options.isStoreReplicated = true
    }
    // Off loopback it has to be prepared. A node that restarts without its disk has seeds.
    let isFirst: Bool = seed == nil && !FileManager.default.fileExists(atPath: data + "/identity")
    if plaintext, isFirst, ClusterSettings.store == nil { try Node.initializeCluster(in: data) }
    options.snapshotEntries = snapshotEntries
    options.weight = weight
    if standby { options.role = .standby }
    let all = options
    let node = try waitFor {
      try await runtime.join(all) { event in
        plugin.note(event)
        work.happened(event)
      }
    }
    work.node.withLock { $0 = node }
    let folder: URL = URL(fileURLWithPath: data).deletingLastPathComponent()
    let own: [any NodePart] = [
      SessionWork(node), SessionShares(node, runtime, folder: folder),
      EndToEndServer(node, runtime),
    ]
    let parts: [any NodePart] = plugin.start(on: node) + own
    work.parts.withLock { $0 = parts }
    let address = try waitFor { await node.address }
    RoleOutput.say("ready \(options.advertise ?? address)")
    while let line = readLine() {
      let words = line.split(separator: " ").map(String.init)
      RoleOutput.say(try waitFor { try await work.order(words) })
    }
    try waitFor {
      await node.shutdown()
      await runtime.shutdown(within: .milliseconds(100))
    }
  }

  private static func read(_ path: String) throws -> [UInt8] {
    Array(try Data(contentsOf: URL(fileURLWithPath: path)))
  }

  private static func address(_ text: String) throws -> SocketAddress {
    guard let address = SocketAddress(text: text) else {
      throw BenchError("an address is IP:PORT, not `\(text)`")
    }
    return address
  }
}
