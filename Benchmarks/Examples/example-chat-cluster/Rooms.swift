import Aloft
import AloftNode
import Synchronization

// The chat's rooms, which are sessions, and who comes and goes there.

extension Sessions {
  /// A room's session, whose outbox has its last lines.
  func room(_ name: Substring) async throws -> Session {
    let options = SessionOptions(outboxEventsMax: 4_096, outboxBytesMax: 1 << 20, keysMax: 32)
    return try await open(named: "room \(name)", idleTimeout: .seconds(86_400), options: options)
      .session
  }
}

extension Session {
  /// Publishes a line, which begins with an ID: pages know by it what was sent twice, because the
  /// first node died before it could confirm it. When there is no room, the oldest lines go.
  func add(_ line: String) async throws {
    // Read before the attempt that fails: all who find the outbox full delete the same quarter.
    var before: Contents?
    while !Task.isCancelled {
      do {
        try await publish(Array(line.utf8))
        return
      } catch let failure as SessionFailure where failure.code == .limit {
        if let before {
          let quarter: UInt64 = (before.nextEvent - before.firstEvent) / 4
          try await acknowledge(through: before.firstEvent + quarter)
        }
        before = try await read()
      } catch let failure as SessionFailure where failure.code == .uncertain {
        continue
      }
    }
  }
}

/// Tells a room who comes and goes: the node that serves a user's session knows.
struct Doorman: SessionHandler {
  /// A user's session has a room and a name; a room's has nothing.
  private static let states = Mutex<[SessionID: [UInt8]]>([:])
  let sessions: Sessions

  func started(_ session: Session, _ contents: Session.Contents, isNew: Bool) {
    Self.states.withLock { $0[session.id] = contents.state }
    if isNew { say("is here", contents.state) }
  }
  func stopped(_ session: Session) { Self.states.withLock { $0[session.id] = nil } }
  func ended(_ session: Session, isExpired: Bool) {
    say("has left", Self.states.withLock { $0.removeValue(forKey: session.id) } ?? [])
  }
  private func say(_ what: String, _ state: [UInt8]) {
    let words = String(decoding: state, as: UTF8.self).split(separator: "\n")
    guard words.count == 2 else { return }
    let line = "\(UInt64.random(in: 0 ... .max)) \(words[1]) \(what)"
    Task { try await sessions.room(words[0]).add(line) }
  }
}
