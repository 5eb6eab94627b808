import Aloft
import AloftNode
import AloftSessionClient
import TestSupport
import Testing

/// What a program has left of a node and its client when their runtime has ended.
struct EndedCluster: Sendable {
  /// Keeps its first entity for the test.
  struct Keeper: EntityHandler {
    let kept: Guarded<Entity?>

    func received(_ entity: Entity, _ message: [UInt8]) -> [UInt8] {
      kept.with { $0 = entity }
      return []
    }
  }

  static let long: Duration = .seconds(600)

  let runtime: Runtime
  let node: Node
  /// The number of a member that is down.
  let absent: Int
  let session: Session
  let attachment: SessionAttachment
  let topic: Topic
  let entity: Entity
  let call: Node.IncomingCall
  let clientOptions: SessionClientOptions
  let client: SessionClient
  let clientSession: ClientSession
  let clientAttachment: ClientAttachment
  /// The names of the tasks that began before the end, and still wait.
  let waiting: Guarded<Set<String>> = .init([])

  /// - Parameter limit: that of the runtime's shutdown.
  init(_ nodes: ListenerNodes, within limit: Duration) async throws {
    let (runtime, node) = (nodes.runtimes[0], nodes.nodes[0])
    try await nodes.add("b", eventLoops: 1)
    absent = await nodes.nodes[1].status()?.node ?? 0
    try await eventually("a has a link to b") { await node.broadcast([1]) == 1 }
    await nodes.end(1)
    var options = SessionOptions()
    options.durability = .durable
    let ann: Principal = try await node.sessions.principal("ann")
    let session: Session = try await node.sessions.create(principal: ann, options: options)
    let topic: Topic = node.sessions.topic("t", durability: .durable)
    clientOptions = try nodes.options("ann", at: [0])
    let client = try await SessionClient.connect(runtime, clientOptions, within: Self.long)
    clientSession = client.session(try await session.text)
    clientAttachment = try await clientSession.attach()
    attachment = try await session.attach()
    entity = try await Self.entity(at: node)
    call = try await Self.answeredCall(at: node)
    (self.runtime, self.node, self.client) = (runtime, node, client)
    (self.session, self.topic) = (session, topic)
    try await beginWaits()
    await runtime.shutdown(within: limit)
  }

  /// `body` runs until the end, and calls its argument when it is under way.
  private func begin(
    _ name: String,
    _ body: @escaping @Sendable (@escaping @Sendable () -> Void) async throws -> Void
  ) async throws {
    let hasBegun: Guarded<Bool> = Guarded(false)
    waiting.with { _ = $0.insert(name) }
    Task { [waiting] in
      try? await body { hasBegun.with { $0 = true } }
      waiting.with { _ = $0.remove(name) }
    }
    try await eventually("\(name) has begun") { hasBegun.now }
  }

  private func beginWaits() async throws {
    _ = try await (topic.publish([1]), session.publish([1]))
    try await begin("a subscription") { for try await _ in try await session.subscribe() { $0() } }
    try await begin("a client's subscription") {
      for try await _ in try await clientSession.subscribe() { $0() }
    }
    try await begin("a reader") { for try await _ in topic.events(from: .oldest) { $0() } }
    try await begin("a client's states") { began in
      let states: AsyncStream<SessionClient.State> = client.states()
      began()
      for await _ in states {}
    }
    try await begin("a call") { began in
      node.onCall { _, _ in began() }
      _ = try await node.call(call.from, [1], within: Self.long)
    }
    let busy: Topic = node.sessions.topic("busy", durability: .durable)
    try await begin("a publisher") { while true { _ = try await (busy.publish([1]), $0()) } }
    try await begin("a writer") { while true { _ = try await (session.put([1]), $0()) } }
    // With a store, a node that stops is gone for good, and no message waits for it.
    guard testStore == nil else { return }
    try await begin("a send") { began in
      let bytes: [UInt8] = .init(repeating: 0, count: 1 << 20)
      do {
        while true { try await node.send(absent, bytes, delivery: .acknowledged, within: .zero) }
      } catch NodeSendError.timedOut {
        began()
      }
      try await node.send(absent, bytes, delivery: .acknowledged, within: Self.long)
    }
  }

  private static func entity(at node: Node) async throws -> Entity {
    let kept: Guarded<Entity?> = Guarded(nil)
    var options = EntityOptions()
    options.durability = .durable
    let all: Entities = try await node.entities("k", options: options) { _ in Keeper(kept: kept) }
    try await all["e"].call([1], within: long)
    return try #require(kept.now)
  }

  private static func answeredCall(at node: Node) async throws -> Node.IncomingCall {
    let kept: Guarded<Node.IncomingCall?> = Guarded(nil)
    node.onCall { call, _ in
      kept.with { $0 = call }
      call.reply("r")
    }
    let number: Int = await node.status()?.node ?? 0
    _ = try await node.call(number, [1], within: long)
    return try #require(kept.now)
  }
}
