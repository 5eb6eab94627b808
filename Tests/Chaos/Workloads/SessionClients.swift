import Aloft
import AloftNode
import AloftSessionClient
import BenchClusterWorkloads
import BenchSupport
import Synchronization

/// Clients of sessions, each at one of the nodes: how long they wait when that one is harmed.
final class SessionClients: NodePart {
  private struct Member {
    var client: SessionClient
    var session: ClientSession
  }
  private let runtime: Runtime
  private let members = Mutex<[Member]>([])
  private let writers = Mutex<[Task<UInt64, any Error>]>([])
  private let isWriting = Atomic(false)

  init(_ runtime: Runtime) { self.runtime = runtime }

  func order(_ words: [String]) async throws -> String? {
    switch (words.first ?? "", words.count) {
    case ("clients", 3):
      let doors = words[2].split(separator: ",").compactMap { SocketAddress(text: String($0)) }
      return try await open(Int(words[1]) ?? 0, doors)
    case ("clients-write", 2): return await begin(at: Int(words[1]) ?? 0)
    case ("clients-rest", 1): return try await end()
    default: return nil
    }
  }

  /// Those that there are go first. They begin at any node.
  private func open(_ count: Int, _ doors: [SocketAddress]) async throws -> String {
    for member in members.withLock({ $0 }) { await member.client.close() }
    var options = SessionClientOptions(
      addresses: doors, token: try Node.clientToken(for: "bench", key: ClusterSettings.key))
    options.plaintextOffLoopback = true
    let (given, runtime) = (options, runtime)
    let opened = try await withThrowingTaskGroup(of: Member.self) { group in
      for _ in 0..<count {
        group.addTask {
          let client = try await SessionClient.connect(runtime, given, within: .seconds(20))
          return Member(client: client, session: try await client.create())
        }
      }
      return try await group.reduce(into: []) { $0.append($1) }
    }
    members.withLock { $0 = opened }
    return "clients \(opened.count)"
  }

  /// Those that are at a node write to their sessions from now on, one write after the other.
  private func begin(at number: Int) async -> String {
    isWriting.store(true, ordering: .relaxed)
    var tasks: [Task<UInt64, any Error>] = []
    for member in members.withLock({ $0 }) {
      guard case .connected(_, node: number) = await member.client.state else { continue }
      tasks.append(Task { try await longest(member.session) })
    }
    writers.withLock { [tasks] in $0 = tasks }
    return "clients \(tasks.count)"
  }

  private func longest(_ session: ClientSession) async throws -> UInt64 {
    var longest: UInt64 = 0
    while isWriting.load(ordering: .relaxed) {
      let began = monotonicNow()
      _ = try await session.put([1])
      longest = max(longest, monotonicNow() - began)
    }
    return longest
  }

  /// For how long each of them waited at most, once all have been answered.
  private func end() async throws -> String {
    isWriting.store(false, ordering: .relaxed)
    var times: [UInt64] = []
    for writer in writers.withLock({ $0 }) { times.append(try await writer.value) }
    times.sort()
    func at(_ percent: Int) -> UInt64 { Quantiles.percentile(percent, of: times) }
    return "clients \(times.count) \(at(50)) \(at(99))"
  }
}
