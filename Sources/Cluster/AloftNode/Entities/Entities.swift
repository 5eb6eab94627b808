internal import Aloft
internal import AloftAtomics
public import AloftCluster
internal import AloftEngine

extension Node {
  /// Hosts a kind of entity. Every node that owns slots must do so, soon after it has joined.
  ///
  /// ```swift
  /// let counters = try await node.entities("counter") { _ in Counter() }
  /// print(try await counters["visits"].call("add"))
  /// ```
  /// - Parameters:
  ///   - kind: 1 to 48 bytes.
  ///   - idleAfter: the time without work after which an entity leaves memory. Its state stays.
  ///   - options: its durability and limits.
  ///   - makeHandler: called when an entity that isn't in memory gets a call or an alarm.
  /// - Throws: ``SessionFailure``: `invalid` for an option that isn't possible, or a kind that this
  ///   node hosts already; `notAccepting` after the node's end.
  @discardableResult
  public func entities<Handler: EntityHandler>(
    _ kind: String, idleAfter: Duration = .seconds(60), options: EntityOptions = EntityOptions(),
    _ makeHandler: @escaping @Sendable (Entity) throws -> Handler
  ) async throws -> Entities {
    let all: Entities = entities(kind)
    return try await hostEntities(kind, idleAfter: idleAfter, options, sharesCommits: false) {
      EntityTask(Entity(worker: $0, siblings: all), makeHandler)
    }
  }

  package func hostEntities(
    _ kind: String, idleAfter: Duration, _ options: EntityOptions, sharesCommits: Bool,
    startEffect: (
      @Sendable (EffectAttempt, @escaping @Sendable (EntityAnswer) -> Void) -> () -> Void
    )? = nil,
    _ makeBehavior: @escaping @Sendable (EntityWorker) -> any EntityBehavior
  ) async throws -> Entities {
    let added: Result<Void, EntityError>? = await sessions.here { inner in
      Result { () throws(EntityError) in
        try inner.entities.add(
          EntityKind(
            kind, idleAfter: idleAfter, options, sharesCommits: sharesCommits,
            startEffect: startEffect, makeBehavior))
      }
    }
    if case .failure(let error) = added ?? .failure(.ended) { throw error.thrown }
    return entities(kind)
  }

  /// The entities of a kind, only to call them.
  public func entities(_ kind: String) -> Entities { Entities(node: self, kind: kind) }

  /// Passes some at a time. The next ones are read only when `take` has returned.
  package func listEntities(
    _ list: EntityListCursor, _ take: ([EntityName]) async throws -> Void
  ) async throws {
    var next: EntityListCursor? = list
    while let cursor: EntityListCursor = next {
      let page: EntityListCursor.Page = try await administerEntities { $0.readPage(at: cursor, $1) }
      try await take(page.names)
      next = page.rest
    }
  }

  fileprivate func administerEntities<Value: Sendable>(
    _ body:
      @escaping @Sendable (EntityAdministration, @escaping EntityAdministration.Done<Value>)
      -> Void
  ) async throws -> Value {
    typealias Answer = Promise<Result<Value, EntityError>>
    return try await Answer.value(ended: .failure(.ended)) { [self] promise in
      relay.loops.send { [self] in
        guard let sessions: ClusterSessions = sessionsHere else { return }
        body(EntityAdministration(sessions.entities)) { promise.complete($0) }
      }
    }.mapError(\.thrown).get()
  }
}

/// The entities of one kind, in the whole cluster. **Threads**: any.
public struct Entities: Sendable {
  /// The node through which they are called.
  public let node: Node
  /// The name of their kind.
  public let kind: String

  /// The entity with this name of 1 to 200 bytes. It starts at its first call.
  public subscript(name: String) -> EntityReference {
    EntityReference(
      node: node, name: Result { () throws(EntityError) in try EntityName(kind: kind, name: name) })
  }

  /// The names of those that have a state, an alarm or unsent messages, in no order. No handler
  /// runs for this, and the kind needn't be hosted.
  /// - Parameters:
  ///   - prefix: with which the names begin.
  ///   - overdue: only those with an effect that has failed, or whose alarm or anything in whose
  ///     outbox has been due for five seconds.
  /// - Throws: ``SessionFailure`` with `notAccepting` if an owner doesn't answer for ten seconds.
  public func list(prefix: String = "", overdue: Bool = false) async throws -> [String] {
    var names: [String] = []
    let list = EntityListCursor(kind: kind, prefix: prefix, isOverdue: overdue)
    try await node.listEntities(list) { names += $0.map(\.name) }
    return names
  }
}

/// An entity, whichever node serves it. **Threads**: any.
public struct EntityReference: Sendable {
  let node: Node
  let name: Result<EntityName, EntityError>

  /// Calls the entity, and returns its reply when its changes are stored. A call that hasn't run
  /// waits through a failover.
  /// - Parameters:
  ///   - message: up to 1 MiB.
  ///   - key: an idempotency key of 1 to 255 bytes. With one, a call that may have run is repeated,
  ///     too, and its changes are stored once. An entity keeps each key for two minutes, and the
  ///     replies of the last 256.
  ///   - limit: for all attempts together.
  /// - Throws: ``EntityFailure`` if the handler has thrown; `CancellationError`;
  ///   ``SessionFailure``, where `busy` and `notAccepting` say that the call hasn't run,
  ///   `uncertain` that it may have, and `exists` that a call with this key and another message is
  ///   stored.
  @discardableResult
  nonisolated(nonsending) public func call(
    _ message: [UInt8], key: String? = nil, within limit: Duration = .seconds(10)
  ) async throws -> [UInt8] {
    let limitNs = UInt64(limit.shortLimitMilliseconds ?? .max) * 1_000_000
    let call: EntityCall
    do throws(EntityError) {
      call = try EntityCall(
        name.get(), message, key: key, deadline: ClusterNode.monotonicNow() + limitNs,
        parent: EntityTask.current)
    } catch {
      throw error.thrown
    }
    return try await answer(to: call)
  }

  @inline(__always)
  nonisolated(nonsending) func answer(to call: EntityCall) async throws -> [UInt8] {
    if CurrentTask.isCancelled { throw CancellationError() }
    return unsafe try await suspend { task in
      start(call) { unsafe task.resume(with: $0.mapError(\.thrown)) }
    } onCancel: { [node] in
      node.relay.loops.send { node.sessionsHere?.entities.calls.cancel(call) }
    }
  }

  /// Calls with a text, and returns the reply as a text; both are UTF-8.
  @discardableResult
  nonisolated(nonsending) public func call(
    _ text: String, key: String? = nil, within limit: Duration = .seconds(10)
  ) async throws -> String {
    String(decoding: try await call(Array(text.utf8), key: key, within: limit), as: UTF8.self)
  }

  /// What is stored of the entity; nil if nothing is. No handler runs for this.
  /// - Throws: ``SessionFailure`` with `notAccepting` if no node serves it for ten seconds.
  public func describe() async throws -> EntityDescription? {
    let name: EntityName = try name.mapError(\.thrown).get()
    return try await node.administerEntities { $0.describe(name, $1) }
  }

  /// Removes its state, its alarm and its outbox, and cancels a handler that is running. A later
  /// call or message finds a new entity. Returns false if there was nothing to remove.
  /// - Throws: ``SessionFailure``, where `uncertain` says that it may be removed.
  @discardableResult
  public func remove() async throws -> Bool { try await remove(nil) }

  /// Removes a message from its outbox, so that the later ones can arrive. Returns false if that
  /// isn't there. A message that its receiver has fetched already may still be handled.
  /// - Parameter id: an ``EntityDescription/Message/id``.
  /// - Throws: as ``remove()`` does.
  @discardableResult
  public func remove(message id: UInt64) async throws -> Bool { try await remove(id) }

  /// Ends the pauses after failures of its alarm, and of the messages, events and effects in its
  /// outbox, as after a repair. Returns false if nothing is stored of it.
  /// - Throws: as ``describe()`` does.
  @discardableResult
  public func retry() async throws -> Bool {
    let name: EntityName = try name.mapError(\.thrown).get()
    return try await node.administerEntities { $0.retry(name, $1) }
  }

  private func remove(_ message: UInt64?) async throws -> Bool {
    let name: EntityName = try name.mapError(\.thrown).get()
    return try await node.administerEntities { $0.remove(name, message: message, $1) }
  }

  private func start(_ call: EntityCall, _ answer: @escaping @Sendable (EntityAnswer) -> Void) {
    let promise = Promise<EntityAnswer>(ended: .failure(.ended), answer)
    node.relay.loops.send { [node] in
      node.sessionsHere?.entities.calls.start(call) { promise.complete($0) }
    }
  }
}
