import AloftSystem
import Synchronization

/// For callers who are not trusted to know what thread they are on: what is a precondition of
/// `EventLoop` is an answer here. On the table and not on the class, whose static functions would
/// have their metadata looked up for each call.
extension LoopTable {
  /// Where the loop of an ID is.
  package enum Whereabouts {
    /// It is the calling thread's.
    case here(EventLoop)
    /// It runs on another thread.
    case elsewhere
    /// No loop of that number runs.
    case nowhere
  }

  /// Any thread.
  package static func whereabouts(of id: ConnectionID) -> Whereabouts {
    if let owner = unsafe owner(of: id) { return unsafe .here(owner.takeUnretainedValue()) }
    return isElsewhere(id) ? .elsewhere : .nowhere
  }

  @inline(never)
  private static func isElsewhere(_ id: ConnectionID) -> Bool {
    unsafe entries[id.loop].thread.load(ordering: .relaxed) != 0
  }

  /// Whether a loop that runs can have given the ID: one left over from an earlier loop of the same
  /// number is nobody's mistake.
  @inline(never)
  package static func isOfRunningLoop(_ id: ConnectionID) -> Bool {
    guard unsafe entries[id.loop].thread.load(ordering: .relaxed) != 0 else { return false }
    return ForeignThread.withLoop(id.loop) { !$0.hasEnded && $0.mayHave(connection: id.generation) }
      ?? false
  }

  @inline(never)
  static func isOfRunningLoop(_ id: TimerID) -> Bool {
    guard unsafe entries[id.loop].thread.load(ordering: .relaxed) != 0 else { return false }
    return ForeignThread.withLoop(id.loop) { !$0.hasEnded && $0.mayHave(timer: id.generation) }
      ?? false
  }

  /// Any thread: whether a call on the connection can be made at once, because the caller is on its
  /// loop. If so, the calls that have to precede it are performed first: see `PostedCalls`.
  ///
  /// - Parameters:
  ///   - id: The connection.
  ///   - endsOutput: Whether the call ends a response or a stream of messages.
  package static func beginDirectCall(on id: ConnectionID, endsOutput: Bool = false) -> Bool {
    guard let owner = unsafe owner(of: id) else { return false }
    unsafe owner._withUnsafeGuaranteedRef { loop in
      if endsOutput {
        loop.posts.performCallsOfAllTasks(on: id)
      } else {
        loop.posts.performCallsOfCurrentTask(on: id)
      }
    }
    return true
  }

  /// Any thread. The user's word of a connection, 0 when that has ended, or nil off its loop.
  package static func context(_ id: ConnectionID) -> UInt? {
    guard let owner = unsafe owner(of: id) else { return isElsewhere(id) ? nil : 0 }
    return unsafe owner._withUnsafeGuaranteedRef {
      $0.connections.exists(id) ? $0.connections.context(id) : 0
    }
  }
}
