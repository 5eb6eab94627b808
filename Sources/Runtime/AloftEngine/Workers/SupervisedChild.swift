import AloftAtomics
package import AloftSupervision

/// What a supervisor starts and stops. All calls come on the supervisor's loop; the answers are
/// `Supervisor.childStarted` and `childEnded`, there too, at once or later.
package protocol SupervisedChild: AnyObject, Sendable {
  var name: String? { get }
  /// Where it is: for the supervisor's loop.
  var place: (supervisor: Supervisor, id: ChildID)? { get }
  /// Told once, when it is taken in.
  func adopted(by supervisor: Supervisor, as id: ChildID)
  /// Answered by `childStarted`, or `childEnded`.
  func start()
  /// In order. Answered by `childEnded`, unless it has ended meanwhile. `keep`: it will be started
  /// again, with what waits for it.
  func stop(keep: Bool)
  /// It is down and will not be started again, but messages may wait for it: they are handled as at
  /// any stop. Always answered by `childEnded`.
  func drain()
  /// By force; the same answer.
  func kill(keep: Bool)
  /// It is down and stays down, unless it is told to start.
  func release()
  /// It is down and forgotten.
  func remove()
}

/// Why a worker has failed, if its handler didn't throw an error.
public struct WorkerFailure: Error, Hashable, Sendable, CustomStringConvertible {
  package enum Cause: Hashable, Sendable {
    /// A message took this number of milliseconds, with this limit.
    case messageTookTooLong(milliseconds: UInt64, limit: UInt64)
    /// It has not reported progress for this number of milliseconds.
    case noProgress(milliseconds: UInt64)
    /// It has not started within its time.
    case startTookTooLong
    /// One that it was linked to has ended.
    case linkEnded
    /// An async worker was stopped by force, or lost its mailbox, with a message in hand.
    case interrupted
    /// A process ended with this exit code.
    case exited(code: Int32)
    /// A process was ended by this signal.
    case signaled(Int32)
    /// A process has ended, and the application has waited for it before we could.
    case endedUnseen
    /// A supervisor below has ended.
    case supervisorEnded(String)
  }

  package let cause: Cause

  init(_ cause: Cause) { self.cause = cause }

  public var description: String {
    switch cause {
    case .messageTookTooLong(let took, let limit):
      "a message took \(took) ms; the limit is \(limit) ms"
    case .noProgress(let milliseconds): "no progress was reported for \(milliseconds) ms"
    case .startTookTooLong: "it has not started in time"
    case .linkEnded: "a mailbox to which it was linked has ended"
    case .interrupted: "the worker was ended before it had handled the message"
    case .exited(let code): "the process exited with \(code)"
    case .signaled(let number): "the process was ended by signal \(number)"
    case .endedUnseen:
      "the process has ended; its status is unknown, because other code has waited for it"
    case .supervisorEnded(let why): why
    }
  }

  /// A message took longer than `WorkerOptions.messageLimit`.
  public var isMessageTooSlow: Bool {
    if case .messageTookTooLong = cause { true } else { false }
  }
  /// It reported no progress for longer than `progressLimit`.
  public var isWithoutProgress: Bool { if case .noProgress = cause { true } else { false } }
  /// A mailbox to which it was linked has ended.
  public var isLinkEnd: Bool { cause == .linkEnded }
  /// The exit code of a process.
  public var exitCode: Int32? { if case .exited(let code) = cause { code } else { nil } }
  /// The signal that ended a process.
  public var signal: Int32? { if case .signaled(let number) = cause { number } else { nil } }
}

/// Why a supervisor has ended, with the child that it was about.
package struct SupervisorEnding: Sendable, CustomStringConvertible {
  package var end: SupervisorEnd
  var child: String?
  /// What the child failed with.
  var error: (any Error)?
  /// Milliseconds in which restarts were counted.
  var window: UInt32 = 0

  package var description: String {
    let cause = error.map { ": \($0)" } ?? ""
    func name(_ id: ChildID) -> String {
      child.map { "\"\($0)\"" } ?? "\(id.index), without a name,"
    }
    switch end {
    case .shutDown:
      return "the supervisor was shut down"
    case .startFailed(let id):
      return "child \(name(id)) did not start\(cause)"
    case .intensityExceeded(let id, let restarts, let allowed):
      return
        "child \(name(id)) has failed; that is \(restarts) restarts within \(window) ms, and "
        + "\(allowed) are allowed\(cause)"
    case .childKeptFailing(let id, let attempts):
      return
        "child \(name(id)) has failed after \(attempts) consecutive restarts, the maximum"
        + cause
    }
  }

  /// Nil for an end that was asked for.
  package var failure: AloftError? {
    switch end {
    case .shutDown: nil
    case .startFailed:
      AloftError(.startFailed, errno: (error as? AloftError)?.errno ?? 0, description)
    case .intensityExceeded, .childKeptFailing: AloftError(.tooManyRestarts, description)
    }
  }
}

/// Counters of a supervisor.
public struct SupervisorStatistics: Sendable, Hashable {
  /// Children, running or not.
  public let children: Int
  /// Restarts; a restarted group counts once.
  public let restarts: UInt64
  /// Spare processes.
  public let spares: Int
}
