internal import AloftAtomics
internal import AloftClientCore
internal import AloftCluster
public import AloftSession

extension Topic {
  /// A topic's options and sizes.
  public struct Info: Hashable, Sendable {
    /// Its name.
    public let name: String
    /// How much it keeps at most.
    public let history: History
    /// What its events survive.
    public let durability: SessionDurability
    /// It ends after this long without a publish or a reader; nil for never.
    public let idleTimeout: Duration?
    /// The number of events in its history.
    public let eventCount: Int
    /// Their bytes together.
    public let eventBytes: Int
    /// The bytes of its state.
    public let stateBytes: Int
    /// Behind its last event.
    public let cursor: TopicCursor

    fileprivate init(_ found: TopicAdministration.Described) {
      let (own, limits) = (found.description, found.description.history)
      history = History(
        events: Int(limits.events), bytes: Int(limits.bytes),
        age: limits.ageSeconds == 0 ? nil : .seconds(limits.ageSeconds))
      idleTimeout = own.idleTimeoutMs == 0 ? nil : .milliseconds(own.idleTimeoutMs)
      (name, durability, cursor) = (own.name, own.durability, found.cursor)
      (eventCount, eventBytes, stateBytes) = (own.eventCount, own.eventBytes, own.stateBytes)
    }
  }

  /// The options that the topic really has, and its sizes; nil if it doesn't exist. This neither
  /// creates it nor counts as use.
  public func info() async throws -> Info? {
    try await ask { sessions, spec, milliseconds, answer in
      TopicAdministration(sessions, milliseconds: milliseconds).describe(spec) { outcome, found in
        answer(outcome.code.isAbsent ? SessionOutcome(.done) : outcome, .some(found.map(Info.init)))
      }
    }
  }

  /// Changes how much it keeps, and drops the events that don't fit any more. Cursors stay valid.
  /// This creates the topic if there is none.
  /// - Throws: ``SessionFailure``; `invalid` for limits that aren't possible.
  public func setHistory(_ history: History) async throws {
    let limits: TopicConfiguration.History = try TopicSpec.history(
      events: history.events, bytes: history.bytes, ageMs: history.ageMs)
    try await configure(TopicConfiguration(history: limits))
  }

  /// Changes after how long without a publish or a reader it ends, with its state: up to 49 days,
  /// or nil for never. Cursors stay valid. This creates the topic if there is none.
  /// - Throws: ``SessionFailure``; `invalid` for a longer time.
  public func setIdleTimeout(_ timeout: Duration?) async throws {
    var options = SessionOptions()
    try options.setIdleTimeout(timeout)
    try await configure(TopicConfiguration(idleTimeoutMs: options.idleTimeoutMs))
  }

  /// Deletes the topic with its events and its state, and returns whether there was one. Its next
  /// use creates it again, and that includes a reader who is still there, who gets a gap.
  @discardableResult
  public func delete() async throws -> Bool {
    try await ask { sessions, spec, milliseconds, answer in
      TopicAdministration(sessions, milliseconds: milliseconds).delete(spec) { outcome in
        answer(outcome.code.isAbsent ? SessionOutcome(.done) : outcome, outcome.isDone)
      }
    }
  }

  /// Ends the browsers' streams of this topic, at all nodes, that run `while` a session of this
  /// principal does. They get no event that is published after this has returned.
  ///
  /// Take the user's right away first: the browser returns by itself, and the program decides again
  /// which topics it gets. A stream that is opened at that moment ends, too. The call takes one
  /// number of the topic, which readers skip.
  public func endStreams(of principal: Principal) async throws {
    try await ask { sessions, spec, milliseconds, answer in
      TopicAdministration(sessions, milliseconds: milliseconds)
        .endStreams(of: { _ in principal }, in: spec) { answer($0, ()) }
    }
  }

  private func configure(_ configuration: TopicConfiguration) async throws {
    try await ask { sessions, spec, milliseconds, answer in
      TopicAdministration(sessions, milliseconds: milliseconds)
        .configure(spec, configuration) { answer($0, ()) }
    }
  }
}

extension Sessions {
  /// The cluster's topics whose names begin with `prefix`, sorted by name. Listing doesn't count as
  /// use. It asks for every topic, whatever the prefix, so it is meant for administration.
  /// - Throws: ``SessionFailure``; `notAccepting` unless all nodes answer within ``patience``.
  public func listTopics(prefix: String = "") async throws -> [Topic.Info] {
    let found: [Topic.Info] = try await route(.anyone).ask { [node, milliseconds] _, promise in
      guard let sessions: ClusterSessions = node.sessionsHere else { return }
      var all: [Topic.Info] = []
      TopicAdministration(sessions, milliseconds: milliseconds).list(
        prefix: prefix, page: { all += $0.map(Topic.Info.init) }, { promise.complete(($0, all)) })
    }
    return found.sorted { $0.name < $1.name }
  }

  /// The place of a stream of these topics behind all events that were acknowledged before this
  /// call. Get it before the data that a page shows.
  public func cursor(of topics: [Topic]) async throws -> StreamCursor {
    try await withThrowingTaskGroup(of: TopicCursor.self) { tasks in
      for topic in topics { tasks.addTask { try await topic.cursor } }
      return StreamCursor(try await tasks.reduce(into: []) { $0.append($1) })
    }
  }
}
