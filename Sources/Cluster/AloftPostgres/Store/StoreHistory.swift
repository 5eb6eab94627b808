import AloftMembership
package import AloftSession
import Synchronization

/// What a node has seen in its database, and what each server that it connects to must still have.
/// All connections of a node share it; any thread may use it.
package final class StoreHistory: Sendable {
  /// What the connections have found out.
  package struct Findings: Sendable {
    /// The fingerprint of the server that was verified last.
    package var server: UInt64 = 0
    /// The node's stream, if that server lacks entries of it.
    package var lostStream: UInt64?
    /// That server's identity, which a restart doesn't change; 0 before the first verification.
    package var identity: UInt64 = 0
    /// Whether a node that has ended has left a mark there, because it lacked changes.
    package var hasLossMark: Bool = false
    /// Sentences for the log.
    package var notices: [String] = []
  }

  /// A stream, and the number of its entries.
  package typealias Head = (stream: UInt64, number: UInt64)

  /// All of it at one moment.
  package struct State: Sendable {
    package var findings = Findings()
    /// The greatest that was given out.
    package var index: UInt64 = 0
    package var term: UInt64 = 0
    /// The last entry of the log of members that is a change.
    package var last: UInt64 = 0
    /// Of the node's own stream.
    package var head: Head?
    var keyChecks: [UInt64] = []
  }

  let state = Mutex(State())

  /// A server may warn with each statement.
  private static let noticesMax: Int = 8

  package init() {}

  package var current: State { state.withLock { $0 } }

  /// Sets the check values of the keys that the node accepts.
  package func setKeyChecks(_ checks: [UInt64]) { state.withLock { $0.keyChecks = checks } }

  /// Losses and notices are returned once.
  package func takeFindings() -> Findings {
    state.withLock { state in
      defer {
        state.findings = Findings(server: state.findings.server, identity: state.findings.identity)
      }
      return state.findings
    }
  }

  func add(notice: String) {
    state.withLock {
      if $0.findings.notices.count < Self.noticesMax { $0.findings.notices.append(notice) }
    }
  }

  package func note(_ reading: LogReading) throws(PostgresError) {
    try note(index: max(reading.clock, reading.leader.last))
    let change: UInt64 = reading.entries.last(where: \.isChange)?.index ?? 0
    state.withLock {
      ($0.term, $0.last) = (max($0.term, reading.leader.term), max($0.last, change))
    }
  }

  /// A write has ended, after which the node's stream has this head.
  package func note(_ outcome: JournalOutcome, head: Head?) throws(PostgresError) {
    if case .stored(let index) = outcome { try note(index: index) }
    if outcome != .refused { state.withLock { $0.head = outcome == .lost ? nil : head } }
  }

  /// A server was verified, and may have been found to lack a head.
  package func note(server: UInt64, identity: UInt64, hasLossMark: Bool, lacks head: Head?) {
    state.withLock { state in
      state.findings.server = server
      state.findings.identity = identity
      state.findings.hasLossMark = state.findings.hasLossMark || hasLossMark
      guard let head, state.head?.stream == head.stream else { return }
      state.findings.lostStream = state.head.take()?.stream
    }
  }

  /// - Throws: if a version has no room for it.
  func note(index: UInt64) throws(PostgresError) {
    guard index < 1 << 48 else {
      throw .fatal(
        "the store has given out the index \(index), and versions have room for 48 bits: restore "
          + "the database as it was before its sequence was set")
    }
    state.withLock { $0.index = max($0.index, index) }
  }
}
