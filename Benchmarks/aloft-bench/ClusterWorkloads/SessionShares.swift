import Aloft
import AloftNode
import AloftSessionClient
import BenchSupport
import Foundation

/// A node's part in `6-balance`: it creates sessions, and counts those that it serves. The node
/// that creates them passes their IDs to the others in a file.
actor SessionShares: NodePart {
  /// Clients' sessions belong to a principal, so all do.
  private static let user: String = "bench"
  private static let writers: Int = 256
  /// Reads in one turn of the loop, which has heartbeats to send, too.
  private static let readsAtATime: Int = 256

  private let node: Node
  private let runtime: Runtime
  private let file: URL
  /// The sessions that it served at the last count.
  private var served: Set<SessionID> = []

  /// `folder` is one that all nodes share.
  init(_ node: Node, _ runtime: Runtime, folder: URL) {
    (self.node, self.runtime, file) = (node, runtime, folder.appendingPathComponent("session-ids"))
  }

  func order(_ words: [String]) async throws -> String? {
    guard words.count >= 2, let number = Int(words[1]) else { return nil }
    switch words[0] {
    case "place":
      guard let call = words.last.flatMap(CreatingCall.init) else { return nil }
      try save(await create(number, by: call))
      return "placed"
    case "replace": return try await replace(number)
    case "owners": return try await waitForOwners(number)
    case "serves": return try await count(asNode: number)
    case "look-ups": return try lookUp(rounds: number)
    default: return nil
    }
  }

  private func save(_ ids: [SessionID]) throws {
    try ids.withUnsafeBytes { try Data($0).write(to: file) }
  }

  private func load() throws -> [SessionID] {
    try Data(contentsOf: file).withUnsafeBytes { bytes in
      stride(from: 0, to: bytes.count, by: MemoryLayout<SessionID>.stride).map {
        bytes.loadUnaligned(fromByteOffset: $0, as: SessionID.self)
      }
    }
  }

  // MARK: Creating

  private func create(_ count: Int, by call: CreatingCall) async throws -> [SessionID] {
    let (sessions, principal) = (node.sessions, try await node.sessions.principal(Self.user))
    let loop: EventLoop?
    switch call {
    case .create:
      return try await Self.run(count) { _ in try await sessions.create(principal: principal).id }
    case .client: return try await createAsClient(count, principal)
    case .callbacks: loop = node.eventLoop
    case .otherLoop: loop = runtime.eventLoops.first { $0.index != node.eventLoop.index }
    case .thread: loop = nil
    }
    guard loop != nil || call == .thread else { throw BenchError("the node has no other loop") }
    return try await Self.run(count) { _ in try await Self.create(sessions, principal, on: loop) }
  }

  private static func create(_ sessions: Sessions, _ principal: Principal, on loop: EventLoop?)
    async throws -> SessionID
  {
    let (answers, answer) = AsyncStream.makeStream(of: SessionFailure?.self)
    let create: @Sendable () -> SessionID? = {
      sessions.create(RawSpan(), principal: principal) { _, failure in answer.yield(failure) }
    }
    let id: SessionID? = if let loop { try await loop.run(create) } else { create() }
    guard let id else { throw BenchError("the node has no ID for a session") }
    if case let failure?? = await answers.first(where: { _ in true }) { throw failure }
    return id
  }

  private func createAsClient(_ count: Int, _ principal: Principal) async throws -> [SessionID] {
    guard let address: SocketAddress = await node.sessionAddress else {
      throw BenchError("the node doesn't listen for clients")
    }
    let options = SessionClientOptions(
      addresses: [address], token: try Node.clientToken(for: Self.user, key: ClusterSettings.key))
    let client: SessionClient = try await SessionClient.connect(runtime, options)
    let sessions: Sessions = node.sessions
    let ids: [SessionID] = try await Self.run(count) { _ in
      try await sessions.resume(client.create().id, principal: principal).id
    }
    await client.close()
    return ids
  }

  /// Closes sessions that are chosen at random, and creates another for each.
  private func replace(_ count: Int) async throws -> String {
    let (ids, sessions) = (try load().shuffled(), node.sessions)
    let principal: Principal = try await sessions.principal(Self.user)
    let created: [SessionID] = try await Self.run(count) { number in
      try await sessions.session(ids[number], principal: principal).close()
      return try await sessions.create(principal: principal).id
    }
    try save(ids.dropFirst(count) + created)
    return "replaced"
  }

  /// Writers that each make their next call when the last one was answered.
  private static func run(
    _ count: Int, _ body: @escaping @Sendable (Int) async throws -> SessionID
  ) async throws -> [SessionID] {
    try await withThrowingTaskGroup(of: [SessionID].self) { group in
      for writer in 0..<writers {
        group.addTask {
          var ids: [SessionID] = []
          for number in stride(from: writer, to: count, by: writers) {
            ids.append(try await body(number))
          }
          return ids
        }
      }
      return try await group.reduce(into: []) { $0 += $1 }
    }
  }

  // MARK: Counting

  /// Waits until so many members are up, and have all slots among them.
  private func waitForOwners(_ count: Int) async throws -> String {
    var patience = Patience(.seconds(60))
    while patience.next() != nil {
      let members: [Node.Member] = await node.status()?.members ?? []
      let slots: [Int] = members.filter { $0.state == .up && $0.slots > 0 }.map(\.slots)
      if slots.count == count, slots.reduce(0, +) == SlotOwners.count { return "owners" }
      try await Task.sleep(for: .milliseconds(2))
    }
    throw BenchError("the slots haven't gone to \(count) nodes")
  }

  /// Reads the sessions of its slots. Answers how many it found without asking another node, and
  /// how many of them it didn't serve at the last count.
  private func count(asNode number: Int) async throws -> String {
    let (owners, sessions) = (node.owners, node.sessions)
    let own: [SessionID] = try load().filter { owners[Self.slot(of: $0)] == number }
    let before: UInt64 = await sessions.statistics()?.requestsOut ?? 0
    let principal: Principal = try await sessions.principal(Self.user)
    var found: Set<SessionID> = []
    for first in stride(from: 0, to: own.count, by: Self.readsAtATime) {
      let ids = Array(own[first...].prefix(Self.readsAtATime))
      let (answers, answer) = AsyncStream.makeStream(of: SessionID?.self)
      try await node.eventLoop.run {
        sessions.read(ids, principal: principal) { place, _, _, failure in
          answer.yield(failure == nil ? ids[place] : nil)
        }
      }
      for await case let id? in answers.prefix(ids.count) { found.insert(id) }
    }
    let forwarded: UInt64 = (await sessions.statistics()?.requestsOut ?? 0) - before
    guard forwarded == 0 else { throw BenchError("other nodes answered \(forwarded) reads") }
    defer { served = found }
    return "serves \(found.count) \(found.subtracting(served).count)"
  }

  private static func slot(of id: SessionID) -> Int { Int(id.slot?.rawValue ?? 0) }

  /// Answers the nanoseconds in which a session's node is found, for all sessions in turn.
  private func lookUp(rounds: Int) throws -> String {
    let ids: [SessionID] = try load().shuffled()
    let expected: Int = rounds * Self.sumOfOwners(ids, node.owners)
    let times: [Double] = try (0..<5).map { _ in
      let began: UInt64 = monotonicNow()
      let sum: Int = (0..<rounds).reduce(0) { sum, _ in sum + Self.sumOfOwners(ids, node.owners) }
      guard sum == expected else { throw BenchError("slots have moved during the look-ups") }
      return Double(monotonicNow() - began) / Double(rounds * ids.count)
    }
    return "looked-up \(Quantiles.median(times))"
  }

  @inline(never)
  private static func sumOfOwners(_ ids: [SessionID], _ owners: SlotOwners) -> Int {
    ids.reduce(0) { $0 &+ owners[slot(of: $1)] }
  }
}
