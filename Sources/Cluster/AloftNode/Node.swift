public import Aloft
internal import AloftAtomics
internal import AloftClientCore
public import AloftCluster
internal import AloftEngine
internal import AloftLog
internal import AloftMembership
import Synchronization

extension Runtime {
  /// Joins a cluster, or founds one, and returns when the node is a member.
  ///
  /// ```swift
  /// var options = NodeOptions(name: "b", keys: [key], data: "/var/lib/service/aloft")
  /// options.seeds = [SocketAddress("127.0.0.1", 7000)]
  /// let node = try await runtime.join(options)
  /// runtime.registry.send(message, to: "orders")   // wherever that name is registered
  /// ```
  /// Any thread. The runtime's `shutdown` ends the node once the requests in flight have finished.
  /// - Parameters:
  ///   - limit: the time-out, after which the node is stopped.
  ///   - onEvent: called for each event of the cluster, on the node's event loop; must not block.
  /// - Throws: ``NodeFailure``, whose text says what to do; a `CancellationError` when the task is
  ///   cancelled while it waits.
  public func join(
    _ options: NodeOptions, within limit: Duration = .seconds(30),
    onEvent: @escaping @Sendable (Node.Event) -> Void = { _ in }
  ) async throws -> Node {
    try await join(options, within: limit, onEvent: onEvent) { _ in }
  }

  /// Joins a cluster with handlers that are set before any link comes up, so that no call and no
  /// message finds the node without them. That doesn't cover distributed actors that are created
  /// later.
  ///
  /// ```swift
  /// let node = try await runtime.join(options) { event in
  ///   print(event)
  /// } prepare: { node in
  ///   node.onCall { call, _ in call.reply("3 euros") }
  /// }
  /// ```
  /// Otherwise it is the same as ``join(_:within:onEvent:)``.
  /// `prepare` is called once, on the node's event loop, and must not block. The node isn't a
  /// member yet then, and its handlers may be called before `join` returns.
  public func join(
    _ options: NodeOptions, within limit: Duration = .seconds(30),
    onEvent: @escaping @Sendable (Node.Event) -> Void,
    prepare: @escaping @Sendable (Node) -> Void
  ) async throws -> Node {
    await service.endPostponedNode()
    let node = try Node(self, options, onEvent)
    try await node.start(within: limit, prepare)
    return node
  }
}

/// This process's part in a cluster of nodes.
///
/// Members agree, through a log, on the cluster's members, on the leader, and on the owner of each
/// slot. The log is in PostgreSQL, or else on the disks of a majority of them. The death of a node
/// is detected (a closed socket within milliseconds, silence by heartbeats), and the other nodes
/// take over its slots. A node that is cut off from the log or the leader stops accepting requests
/// (`Event.accepting`), and resumes by itself when it is connected again.
///
/// **Names** that are registered in the runtime's registry on any node can be sent to from all; the
/// message takes one hop, in order for each sender, at most once. **Threads**: any, unless a
/// comment says otherwise.
public final class Node: Sendable {
  /// The event loop of the node's callbacks, messages and calls. Its heartbeats, its log and its
  /// sessions have a thread of their own, which no code of the program can delay.
  public let eventLoop: Aloft.EventLoop
  /// Its name in the cluster, from the options.
  public let name: String
  /// The owner of each slot, for any thread: as of this node's last ``Event/slotsChanged``.
  public let owners = SlotOwners()
  package let runtime: Runtime
  private let lastActor = Atomic<UInt64>(0)
  private let options: NodeOptions
  private let clientListenerNumber: Int?
  private let onEvent: @Sendable (Event) -> Void
  let box = Mutex<Box>(Box())
  /// The way to its sessions and its home loop, for any thread. Set once, before `prepare`.
  @safe @exclusivity(unchecked) package nonisolated(unsafe) private(set) var relay: SessionRelay!
  /// For code on ``eventLoop``; nil after the node's end.
  @safe nonisolated(unsafe) private(set) var endpoint: NodeEndpoint?
  /// The handlers of its sessions, for code on ``eventLoop``.
  @safe nonisolated(unsafe) var served: Sessions.Handlers = .init()
  let calls: NodeCalls
  let channels = NodeChannels()
  let updates = UpdateTurns()
  private let waiters: Waiters
  private let joining = Waiter()
  private let ending = Waiter()
  /// Tasks that wait until this node has left.
  private let leaving = Mutex<[Waiter]>([])

  /// The node's sessions while it lives, for code on its home loop.
  package var sessionsHere: ClusterSessions? { relay.sessions }

  /// Any thread: the number of the next actor on this node, for any actor system.
  package func nextActor() -> UInt64 { lastActor.add(1, ordering: .relaxed).newValue }

  /// Any thread: the number of the other node that a mailbox is on; nil for one of this process, or
  /// when this process has left that node's cluster.
  package static func number(having mailbox: Mailbox) -> Int? {
    MailboxPrefixes.number(of: UInt8(mailbox.rawValue >> 56))
  }

  /// The node, which only its home loop may use: other threads pass it on.
  struct Box: @unchecked Sendable {
    // @unchecked: see above.
    var node: ClusterNode?
    /// The bound addresses.
    var address: Aloft.SocketAddress?
    var sessionAddress: Aloft.SocketAddress?
    var isFounder = false
  }

  init(
    _ runtime: Runtime, _ options: NodeOptions, _ onEvent: @escaping @Sendable (Event) -> Void
  ) throws {
    self.runtime = runtime
    self.options = options
    self.onEvent = onEvent
    name = options.name
    eventLoop = runtime.eventLoops[0]
    waiters = Waiters(endingWith: runtime)
    calls = NodeCalls(on: eventLoop.engineLoop)
    clientListenerNumber = options.sessionListen == nil ? nil : try runtime.claimListener()
  }

  // MARK: Start and end

  func start(within limit: Duration, _ prepare: @escaping @Sendable (Node) -> Void) async throws {
    do {
      try await eventLoop.run { [self] in
        try begin()
        prepare(self)
      }
    } catch {
      await closeListener()
      throw (error as? NodeError).map { NodeFailure($0.description) } ?? error
    }
    let cancelled = "the task that joined was cancelled"
    let late = "it could not join within \(limit)"
    let failure = await withTaskCancellationHandler {
      await joining.wait(late, within: limit, among: waiters)
    } onCancel: {
      joining.end(cancelled)
    }
    eventLoop.engineLoop.executeUnrefused { [channels] in channels.noteJoined() }
    guard let failure else { return }
    let trouble = failure == late ? await onLoop { $0.joiningTrouble } : nil
    await shutdown()
    // The wait has a handler of its own, which may come first.
    if failure == cancelled || failure == late && Task.isCancelled { throw CancellationError() }
    throw NodeFailure(trouble.map { "\(failure): \($0)" } ?? failure)
  }

  /// On ``eventLoop``.
  private func begin() throws {
    let loops = NodeLoops(
      home: try runtime.nodeLoop(), program: eventLoop.engineLoop,
      all: runtime.eventLoops.map(\.engineLoop))
    let (endpoint, node, start) = try NodeEndpoint.start(
      options, on: loops, names: runtime.engineNames,
      clientListener: clientListenerNumber.map { UInt16($0) })
    endpoint.onEvent = { [weak self] in self?.handle($0) }
    endpoint.onCancelled = { [calls] call in calls.cancelled(call) }
    endpoint.onEnd = { [weak self, calls, channels] _ in
      calls.set(nil)
      channels.set(nil)
      guard let self else { return }
      (self.endpoint, served) = (nil, Sessions.Handlers())
      ending.end(nil)
    }
    endpoint.callTaker = calls
    calls.set(endpoint)
    channels.set(endpoint)
    (self.endpoint, relay) = (endpoint, start.relay)
    let started = Box(
      node: node, address: start.address, sessionAddress: endpoint.clients?.address,
      isFounder: start.isFounder)
    box.withLock { $0 = started }
  }

  /// Whether this start of the node founded the cluster.
  public var isFounder: Bool { box.withLock { $0.isFounder } }

  /// Stops the node without leaving the cluster: the others consider it dead until it rejoins, with
  /// its data directory and its name. Idempotent; returns when the directory is free.
  ///
  /// Accepted messages for other nodes are sent first, for five seconds at most. Requests in flight
  /// lose their sessions, and calls under way fail. To end a service, shut its runtime down
  /// instead.
  public func shutdown() async {
    let node = box.withLock { box in
      let node = box.node
      box.node = nil
      return Carried(node)
    }
    guard node.value != nil else { return }
    relay.loops.send { node.value?.departure.stopNode() }
    _ = await ending.wait(among: waiters)
    await closeListener()
  }

  /// The same with only a moment for the accepted messages.
  package func shutdownAtOnce() async {
    _ = await onLoop { $0.departure.isHurried = true }
    await shutdown()
  }

  /// Has the runtime's shutdown end the node by `begin`, which must lead to `shutdown`.
  package func endWithRuntime(within limit: Duration, _ begin: @escaping @Sendable () -> Void) async
  {
    _ = await onLoop { node in
      let loops: NodeLoops = node.endpoint.loops
      node.departure.ending = ({ loops.toProgram(begin) }, limit.limitMilliseconds)
    }
  }

  private func closeListener() async {
    if let clientListenerNumber { await runtime.closeListener(clientListenerNumber) }
  }

  /// Leaves the cluster for good: its slots move to the others first. Then it shuts down.
  /// - Throws: ``NodeFailure`` when the others could not agree in time. The node continues to leave
  ///   then, and ``Event/stopped(_:)`` reports when it has. Also, and then it stays, when there are
  ///   replicated sessions, and fewer than two other nodes that may vote are up.
  public func leave(within limit: Duration = .seconds(30)) async throws {
    let waiter = Waiter()
    leaving.withLock { $0.append(waiter) }
    defer { leaving.withLock { $0.removeAll { $0 === waiter } } }
    let node = carried
    guard node.value != nil else { throw NodeFailure("the node has been shut down") }
    relay.loops.send {
      node.value?.request(.leave) { outcome in
        if let text = outcome.text { waiter.end(text) }
      }
    }
    let end = await waiter.wait(
      "its slots have not moved to the others within \(limit); it continues to "
        + "leave", within: limit,
      among: waiters)
    // The time may be over while a node that has left finishes its traffic.
    let hasLeft: Bool? = await relay.loops.answer(orElse: nil) { node.value?.departure.hasLeft }
    if let end, hasLeft != true { throw NodeFailure(end) }
    await shutdown()
  }

  struct Carried: @unchecked Sendable {
    // @unchecked: passed to the node's home loop.
    let value: ClusterNode?
    init(_ value: ClusterNode?) { self.value = value }
  }

  /// The node, on its way to its home loop. Not inlined: ThreadSanitizer finds it by this name, to
  /// ignore what it can't understand (script/sanitize).
  @inline(never)
  var carried: Carried { box.withLock { Carried($0.node) } }

  /// Runs `body` with the node on its home loop; nil after the node's end.
  func onLoop<Value: Sendable>(
    _ body: @escaping @Sendable (ClusterNode) -> Value
  ) async -> Value? {
    let node = carried
    return await relay.loops.answer(orElse: nil) { node.value.map(body) }
  }

  /// Runs `body` with the node's endpoint on ``eventLoop``; nil after the node's end.
  package func onEndpoint<Value: Sendable>(
    _ body: @escaping @Sendable (NodeEndpoint) -> Value
  ) async -> Value? {
    await Promise.value(ended: nil) { promise in
      eventLoop.engineLoop.executeUnrefused { [self] in promise.complete(endpoint.map(body)) }
    }
  }

  // MARK: The cluster

  /// The address at which it listens for other nodes.
  public var address: Aloft.SocketAddress {
    get async { box.withLock { $0.address } ?? options.listen }
  }

  /// The address at which it listens for clients of sessions, if it does.
  public var sessionAddress: Aloft.SocketAddress? {
    get async { box.withLock { $0.sessionAddress } }
  }

  /// The cluster as this node knows it.
  public func status() async -> Status? {
    await onLoop { Status($0.status, $0.snapshotFigures) }
  }

  /// Moves a node's slots to the others, while it stays a member; or gives it its share again.
  public func setDraining(_ name: String, _ isDraining: Bool) async throws {
    try await request(.setDraining(name: name, isDraining))
  }

  /// Sets a node's share of the slots, relative to the others'.
  public func setWeight(_ name: String, _ weight: UInt16) async throws {
    try await request(.setWeight(name: name, weight))
  }

  /// Declares that a node which is down won't return: the others no longer wait for it.
  public func forget(_ name: String) async throws { try await request(.forget(name: name)) }

  private func request(_ request: ClusterRequest) async throws {
    let node = carried
    guard node.value != nil else { throw NodeFailure("the node has been shut down") }
    let answer = Waiter()
    relay.loops.send {
      node.value?.request(request) { answer.end($0.text) }
    }
    if let text = await answer.wait(among: waiters) { throw NodeFailure(text) }
  }

  // MARK: Events

  /// An event of the cluster, as seen by this node.
  public enum Event: Sendable, Hashable {
    /// This node is a member.
    case joined
    /// Another node has joined, or rejoined.
    case up(Peer)
    /// Another node has been silent for too long. It may only be slow. Beyond nine nodes, some
    /// allow it more time, and may learn of its death first.
    case suspected(Peer)
    /// A suspected node has answered again.
    case cleared(Peer)
    /// This node has detected that another one is dead; the cluster agrees in a moment (`down`).
    case dead(Peer)
    /// The cluster has agreed that a node is down, and others take over its slots.
    case down(Peer)
    /// A node has left for good.
    case left(Peer)
    /// Slots have new owners.
    case slotsChanged
    /// Whether this node accepts requests: false while no majority is in reach, or on PostgreSQL
    /// while the database or the leader isn't.
    case accepting(Bool)
    /// A link to another node could not be set up. Reported once for each address and reason.
    /// Faults of a store have the address `the store`.
    case refused(address: String, reason: String)
    /// This node has ended by itself, for this reason.
    case stopped(String)
  }

  /// One incarnation of a node.
  public struct Peer: Sendable, Hashable {
    /// The node's number, 1 to 254.
    public let node: Int
    /// Increases with each start of the node.
    public let incarnation: UInt64
  }

  private func handle(_ event: NodeEvent) {
    switch event {
    case .joined:
      if endpoint?.view.isFounder == true { box.withLock { $0.isFounder = true } }
      updateOwners()
      joining.end(nil)
    case .stopped(let end):
      joining.end(end.text)
      for waiter in leaving.withLock({ $0 }) { waiter.end(end == .left ? nil : end.text) }
    case .slotsChanged: updateOwners()
    default: break
    }
    onEvent(Event(event))
  }

  private func updateOwners() { if let endpoint { owners.table.set(endpoint.view.state.slots) } }
}
