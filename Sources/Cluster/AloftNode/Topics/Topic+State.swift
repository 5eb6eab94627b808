internal import AloftClientCore
internal import AloftCluster
internal import AloftEngine
public import AloftSession

/// A topic can have a state of up to 1 MiB, which changes in one write with an event. So a page
/// that shows the state, and applies the events behind its cursor, always shows what is stored.
extension Topic {
  /// A topic's state at one place among its events.
  public struct Contents: Hashable, Sendable {
    /// The state; empty until it is written.
    public let state: [UInt8]
    /// Behind all events that have led to this state, and before all others.
    public let cursor: TopicCursor

    /// The fields that patches have written, by name.
    /// - Throws: ``SessionFailure`` with `invalid` if the state is something else.
    public func fields() throws -> [String: [UInt8]] { try SessionField.decode(state) }
  }

  /// The state with its cursor. It shows all that was acknowledged before this call, unless a
  /// machine is paused together with its clocks.
  public func read() async throws -> Contents { try await read(patience: nil) }

  /// Stores an event and sets fields of the state, both or neither. Nil removes a field.
  /// - Parameters:
  ///   - event: its bytes.
  ///   - fields: up to 64.
  ///   - cursor: if it is given, the state must not have changed since then.
  ///   - key: as for ``publish(_:key:)``. A repetition must have the same event and fields.
  /// - Throws: as that does; `conflict` if the state has changed; `invalid` if it isn't a list of
  ///   fields.
  @discardableResult
  public func publish(
    _ event: [UInt8], patch fields: [String: [UInt8]?], ifUnchangedSince cursor: TopicCursor? = nil,
    key: String? = nil
  ) async throws -> TopicCursor {
    let change = TopicChange(.patch(fields))
    return try await store(
      TopicWrite([event], key: Self.bytes(of: key), change: change, after: verified(cursor)))
  }

  /// Stores an event and replaces the state, as ``publish(_:patch:ifUnchangedSince:key:)``
  /// describes.
  @discardableResult
  public func publish(
    _ event: [UInt8], state: [UInt8], ifUnchangedSince cursor: TopicCursor? = nil,
    key: String? = nil
  ) async throws -> TopicCursor {
    let change = TopicChange(state: state)
    return try await store(
      TopicWrite([event], key: Self.bytes(of: key), change: change, after: verified(cursor)))
  }

  /// Changes the state by a closure, which returns the event that tells of it. If another write has
  /// changed the state meanwhile, the closure is called again. The updates of one node take turns.
  ///
  /// If an update with this key has succeeded before, its cursor is returned. The closure may be
  /// called all the same, but neither its change nor its error counts.
  /// - Throws: ``SessionFailure``, with `conflict` when other writes came first each time until the
  ///   patience was over; `CancellationError`; errors of the closure.
  @discardableResult
  public nonisolated(nonsending) func update(
    key: String? = nil, _ body: (inout [UInt8]) throws -> [UInt8]
  ) async throws -> TopicCursor {
    let key: [UInt8]? = try Self.bytes(of: key)
    let turn: UpdateTurn = sessions.node.updates.enter(.named(Array(name.utf8)))
    var written: UpdateTurn.Written?
    defer { turn.leave(written) }
    var contention: Contention =
      try await turn.begin(patienceMs: sessions.patience.limitMilliseconds).contention
    while true {
      try Task.checkCancellation()
      let before: Contents = try await read(patience: contention.patience)
      var state: [UInt8] = before.state
      let event: [UInt8]
      do { event = try body(&state) } catch {
        // It may have failed because of what an earlier attempt has done.
        guard let key, let first: TopicCursor = try await cursor(ofUpdate: key) else { throw error }
        return first
      }
      let write = TopicWrite(
        [event], key: key, change: TopicChange(state: state), after: before.cursor, isUpdate: true)
      do {
        let sentAt: UInt64 = ClusterNode.monotonicNow()
        let cursor: TopicCursor = try await store(write, patience: contention.patience)
        written = UpdateTurn.Written(state: [], version: cursor.number, sentAt: sentAt)
        return cursor
      } catch let failure as SessionFailure where failure.code == .conflict {
        turn.noteConflict()
        try await contention.wait(after: failure, isUrgent: turn.isStarving)
      }
    }
  }

  /// A stored condition has no proof. So a cursor whose event is lost is replaced by one that fits
  /// no topic, with which only a repetition succeeds.
  private func verified(_ cursor: TopicCursor?) async throws -> TopicCursor? {
    guard let cursor, cursor.proof != nil else { return cursor }
    let bounds: TopicBounds = try await open(after: cursor, wantsFeed: false).bounds
    return bounds.contradicts(cursor) ? TopicCursor(epoch: 0, number: 0) : cursor
  }

  /// Nil if no update had this key. No topic has the epoch 0, so this writes nothing.
  private func cursor(ofUpdate key: [UInt8]) async throws -> TopicCursor? {
    let never = TopicCursor(epoch: 0, number: 0)
    do {
      return try await store(TopicWrite([[]], key: key, after: never, isUpdate: true))
    } catch let failure as SessionFailure where failure.code == .conflict {
      return nil
    }
  }

  private func read(patience: Duration?) async throws -> Contents {
    try await ask(patience: patience) { sessions, spec, milliseconds, answer in
      sessions.topics.read(spec, milliseconds: milliseconds) { outcome, found in
        answer(outcome, found.map { Contents(state: $0.state, cursor: $0.cursor) })
      }
    }
  }
}
