import Aloft
import AloftNode
import AloftSessionClient
import ArgumentParser
import BenchSupport
import Foundation

/// Encrypted clients of sessions, on all event loops of one process. It obeys lines:
///
///     open COUNT     connects them: `opened`
///     create         makes a session for each: `created`
///     returned NS    waits until all are connected again; of the times since then (of
///                    CLOCK_MONOTONIC) the median, the 99th percentile and the last one: `returned`
///     check          reads all sessions: `checked`, and how many aren't as they were written
package struct RoleReturning: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "role-returning", abstract: "Encrypted clients of sessions, for the bench.",
    shouldDisplay: false)

  @Argument(help: "Ports of the nodes on loopback, by commas.") var ports: String
  @Option(help: "PEM file of the authorities.") var authorities: String
  @Option(help: "Event loops.") var loops = 1
  @Option(help: "Connections to make room for.") var connections = 1024
  @Flag(help: "Each loop has a descriptor table of its own.") var privateDescriptors = false

  package init() {}

  package func run() throws {
    var runtimeOptions = Runtime.Options(eventLoops: loops, connectionsMax: connections)
    runtimeOptions.privateDescriptors = privateDescriptors
    let runtime = try Runtime(runtimeOptions)
    let addresses = ports.split(separator: ",").compactMap { UInt16($0) }
      .map { SocketAddress("127.0.0.1", $0) }
    var options = SessionClientOptions(
      addresses: addresses, token: try Node.clientToken(for: "bench", key: ClusterSettings.key))
    options.authorities = Array(try Data(contentsOf: URL(fileURLWithPath: authorities)))
    // On a machine that is busy with handshakes, no node is dead because it's slow.
    options.silence = .seconds(60)
    options.patience = .seconds(60)
    let clients = ReturningClients(runtime, options)
    RoleOutput.say("ready")
    while let line = readLine() {
      let words = line.split(separator: " ").map(String.init)
      RoleOutput.say(try waitFor { try await clients.obey(words) })
    }
    try waitFor { await runtime.shutdown(within: .zero) }
  }
}

private actor ReturningClients {
  private struct Member {
    var client: SessionClient
    var session: ClientSession
    /// When it was connected again.
    var returned: Task<UInt64, Never>
  }

  private let runtime: Runtime
  private let options: SessionClientOptions
  private var clients: [SessionClient] = []
  private var members: [Member] = []

  /// Clients that do the same thing at a time.
  private static let atATime = 256

  init(_ runtime: Runtime, _ options: SessionClientOptions) {
    (self.runtime, self.options) = (runtime, options)
  }

  func obey(_ words: [String]) async throws -> String {
    switch (words.first, words.count) {
    case ("open", 2): return try await open(Int(words[1]) ?? 0)
    case ("create", 1): return try await create()
    case ("returned", 2): return await returned(since: UInt64(words[1]) ?? 0)
    case ("check", 1): return try await check()
    default: throw BenchError("clients don't know `\(words.joined(separator: " "))`")
    }
  }

  private func open(_ count: Int) async throws -> String {
    let (runtime, options) = (runtime, options)
    clients = try await each(count) { _ in
      try await SessionClient.connect(runtime, options, within: .seconds(120))
    }
    return "opened \(clients.count)"
  }

  private func create() async throws -> String {
    let clients = clients
    members = try await each(clients.count) { number in
      let client = clients[number]
      let session = try await client.create(state: Self.state(of: client))
      let states = client.states()
      let returned = Task {
        for await state in states { if case .connected = state { return monotonicNow() } }
        return 0
      }
      return Member(client: client, session: session, returned: returned)
    }
    return "created \(members.count)"
  }

  private func returned(since start: UInt64) async -> String {
    var times: [UInt64] = []
    for member in members {
      let time = await member.returned.value
      if time >= start { times.append(time - start) }
    }
    times.sort()
    func at(_ percent: Int) -> UInt64 { Quantiles.percentile(percent, of: times) }
    return "returned \(times.count) \(at(50)) \(at(99)) \(times.last ?? 0)"
  }

  private func check() async throws -> String {
    let members = members
    let wrong = try await each(members.count) { number in
      let member = members[number]
      return try await member.session.read().state != Self.state(of: member.client)
    }
    return "checked \(wrong.count) \(wrong.count { $0 })"
  }

  /// Another one for each client.
  private static func state(of client: SessionClient) -> [UInt8] {
    let number = UInt64(UInt(bitPattern: ObjectIdentifier(client)))
    return (0..<8).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
  }

  /// The results in no order.
  private func each<Value: Sendable>(
    _ count: Int, _ body: @escaping @Sendable (Int) async throws -> Value
  ) async throws -> [Value] {
    try await withThrowingTaskGroup(of: Value.self) { group in
      var results: [Value] = []
      for number in 0..<count {
        if number >= Self.atATime, let result = try await group.next() { results.append(result) }
        group.addTask { try await body(number) }
      }
      for try await result in group { results.append(result) }
      return results
    }
  }
}
