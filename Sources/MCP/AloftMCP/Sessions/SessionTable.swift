internal import AloftAtomics
internal import Synchronization

/// The sessions of one endpoint.
package final class SessionTable: Sendable {
  /// Sessions by their id. It is changed under the table's lock, and read without that.
  private struct Index {
    private let shards: Shards<[String: HTTPSession]> = Shards([:])

    var values: [HTTPSession] { shards.all.flatMap { $0.value.withLock { Array($0.values) } } }

    subscript(id: String) -> HTTPSession? {
      get { shards[id.hashValue].value.withLock { $0[id] } }
      nonmutating set { shards[id.hashValue].value.withLock { $0[id] = newValue } }
    }
  }

  private struct State {
    let sessions: Index
    var count: Int = 0
    /// Their ids by principal.
    var owned: [String: Set<String>] = [:]
    var isWatched = false

    mutating func remove(_ id: String) -> HTTPSession? {
      guard let session: HTTPSession = sessions[id] else { return nil }
      sessions[id] = nil
      count -= 1
      if let principal: String = session.principal {
        owned[principal]?.remove(id)
        if owned[principal]?.isEmpty == true { owned[principal] = nil }
      }
      return session
    }

    /// What ``SessionTable/adopt(_:_:principalMax:)`` would end for a new session, if anything.
    func victim(
      for principal: String?, _ countMax: Int, _ principalMax: Int?
    ) throws(Full) -> HTTPSession? {
      if let principal, let principalMax, owned[principal]?.count ?? 0 >= principalMax {
        let own: [HTTPSession] = owned[principal, default: []].compactMap { sessions[$0] }
        guard let victim = Self.longestIdle(of: own) else {
          throw .principal(principal, principalMax)
        }
        return victim
      }
      guard count >= countMax else { return nil }
      guard let victim = Self.longestIdle(of: sessions.values) else { throw .all(countMax) }
      return victim
    }

    private static func longestIdle(of all: some Sequence<HTTPSession>) -> HTTPSession? {
      all.lazy.compactMap { one in one.idleSince.map { (session: one, since: $0) } }
        .min { $0.since < $1.since }?.session
    }
  }

  /// A limit is reached, and all sessions that count for it are in use.
  enum Full: Error {
    case all(Int)
    case principal(String, Int)
  }

  private let index = Index()
  private let state: Mutex<State>
  private let evicted: @Sendable (_ principal: String?) -> Void

  /// - Parameter evicted: called for each idle session that has given way to a new one.
  package init(evicted: @escaping @Sendable (_ principal: String?) -> Void = { _ in }) {
    self.evicted = evicted
    state = Mutex(State(sessions: index))
  }

  package var count: Int { state.withLock { $0.count } }

  /// A principal finds its own sessions only.
  subscript(_ id: String, _ principal: String?) -> HTTPSession? {
    let session = index[id]
    return session?.principal == principal ? session : nil
  }

  /// Notes a change of a kept session that its peer has made, and so needn't be told.
  package func advance(_ id: String, _ principal: String?, to version: UInt64) {
    self[id, principal]?.advance(to: version, isWhole: false)
  }

  /// Throws if a new session would be refused now.
  func checkRoom(
    for principal: String?, _ options: ToolServer.SessionOptions, principalMax: Int?
  ) throws(Full) {
    try state.withLock { state throws(Full) in
      _ = try state.victim(for: principal, options.countMax, principalMax)
    }
  }

  /// Adds a session, unless there is one with its id, which is returned then. At a limit the
  /// session that has been idle longest ends.
  func adopt(
    _ session: HTTPSession, _ options: ToolServer.SessionOptions, principalMax: Int?
  ) throws(Full) -> (session: HTTPSession, evicted: HTTPSession?) {
    let (session, victim, isFirst) = try state.withLock {
      state throws(Full) -> (HTTPSession, HTTPSession?, Bool) in
      if let known = state.sessions[session.id] { return (known, nil, false) }
      let victim = try state.victim(for: session.principal, options.countMax, principalMax)
      if let victim { _ = state.remove(victim.id) }
      state.sessions[session.id] = session
      state.count += 1
      if let principal = session.principal {
        state.owned[principal, default: []].insert(session.id)
      }
      defer { state.isWatched = true }
      return (session, victim, !state.isWatched)
    }
    if isFirst { watch(options.idleTimeout.clampedToClock) }
    if let victim {
      victim.close()
      evicted(victim.principal)
    }
    return (session, victim)
  }

  /// Ends a session. False if there is none with this id.
  @discardableResult
  func end(_ id: String) -> Bool {
    let session = state.withLock { $0.remove(id) }
    session?.close()
    return session != nil
  }

  /// Ends all sessions.
  package func endAll() {
    for session in index.values { end(session.id) }
  }

  /// Ends idle sessions, for as long as there are any sessions.
  private func watch(_ idleTimeout: Duration) {
    let pause = min(idleTimeout / 4, .seconds(30))
    _ = Task { [weak self] in
      while true {
        try await Task.sleep(for: max(pause, .milliseconds(1)))
        guard let self, endIdle(since: .now - idleTimeout) else { return }
      }
    }
  }

  /// False if no session is left, and nobody watches any more.
  private func endIdle(since time: ContinuousClock.Instant) -> Bool {
    let all = index.values
    for session in all where session.idleSince ?? time < time { end(session.id) }
    return state.withLock { state in
      state.isWatched = state.count > 0
      return state.isWatched
    }
  }
}
