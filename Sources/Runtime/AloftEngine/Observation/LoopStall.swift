import AloftAtomics
import AloftQueue
import AloftRegistry

/// An event loop that hasn't finished a turn in time, and the call that it was found in.
///
/// If the turn consists of many slow calls, this names one of them.
public struct LoopStall: Sendable, Hashable, CustomStringConvertible {
  /// The loop's index in its runtime.
  public let loop: Int
  /// The kernel's number of the loop's thread, as `top -H` and debuggers show it.
  public let thread: Int
  /// For how long the loop has been stalled at least.
  public internal(set) var duration: Duration
  /// The kind of call. Later versions may add some.
  ///
  /// | subject | kinds |
  /// |---|---|
  /// | a connection | `open`, `data`, `writable`, `end`, `drain`, `close`, `timer`, `task` |
  /// | a mailbox or a worker | `message`, `mailbox_event`, `task` |
  /// | a pool | `pool_open`, `pool_check`, `pool_close`, `leased` |
  /// | an entity | `task`, or in C `entity` |
  /// | Aloft itself | `node_start` |
  /// | others | `timer`, `descriptor`, `job`, `blocking_done`, `task`, `supervision`, `other` |
  public let call: String
  /// What the call is for: `connection`, `mailbox`, `pool`, `entity`, `timer`, `descriptor`, or
  /// nil. For a task it is the entity, worker or connection whose handler it runs, or else the
  /// connection or the mailbox whose event has started or resumed it.
  public private(set) var subject: String?
  /// The `rawValue` of that connection or mailbox, the timer's ID in C, or the descriptor.
  public private(set) var id: UInt64?
  /// The name of the worker or the pool, or one that the subject has in the registry. An entity's
  /// has the form `kind/name`.
  public private(set) var name: String?
  /// The share of a processor that the thread got, if it wanted much more.
  var starvedPercent: Int?

  /// One line for a log.
  public var description: String {
    let words: [String?] = [subject, id.map { "\($0)" }, name?.debugDescription]
    let owner: String =
      subject == nil ? "" : " of " + words.compactMap { $0 }.joined(separator: " ")
    return "event loop \(loop) (thread \(thread)) has been stalled for \(duration.milliseconds) "
      + "ms in a call of kind '\(call)'\(owner): \(advice)"
  }

  /// Aloft has jobs, timers and connections of its own, so no kind proves the program's fault.
  private var advice: String {
    if let starvedPercent {
      return "its thread was ready to run, but got \(starvedPercent) % of a processor; check the "
        + "machine's load and the process's CPU limit"
    }
    return call == Self.word(for: .nodeStart)
      ? "Aloft is opening a node's files and libraries; if that lasts, check the disk"
      : "if your code blocks or computes there, move that work off the loop"
  }

  /// Any thread.
  init(_ loop: EventLoop, in call: LoopCall, for duration: Duration, names: Names) {
    self.loop = loop.position
    self.duration = duration
    self.call = call.isTask ? "task" : Self.word(for: call.kind)
    thread = loop.notes.thread
    switch call.kind {
    case .received, .opened, .writable, .ended, .draining, .closed, .connectionTimer:
      let connection: UInt64 = call.subject | UInt64(loop.number) << 48
      subject = "connection"
      id = connection
      name = names.name(of: .connection(connection))
    case .message, .mailboxEvent:
      subject = "mailbox"
      id = call.subject
      name = loop.notes.name(of: MailboxID(rawValue: call.subject), in: names)
    case .poolOpen, .poolCheck, .poolClose, .leased:
      subject = "pool"
      name = loop.notes.pools.name(of: Int(call.subject))
    case .timer:
      subject = "timer"
      id = call.subject | UInt64(loop.number) << 56
    case .descriptor:
      subject = "descriptor"
      id = call.subject
    case .entity:
      subject = "entity"
      name = names.loops.compactMap { $0.notes.name(ofEntity: call) }.first
    case .job, .blockingResult, .supervision, .nodeStart, nil: break
    }
  }

  private static func word(for kind: LoopCall.Kind?) -> String {
    switch kind {
    case .received: "data"
    case .opened: "open"
    case .writable: "writable"
    case .ended: "end"
    case .draining: "drain"
    case .closed: "close"
    case .message: "message"
    case .mailboxEvent: "mailbox_event"
    case .poolOpen: "pool_open"
    case .poolCheck: "pool_check"
    case .poolClose: "pool_close"
    case .leased: "leased"
    case .timer, .connectionTimer: "timer"
    case .blockingResult: "blocking_done"
    case .descriptor: "descriptor"
    case .job: "job"
    case .supervision: "supervision"
    case .entity: "entity"
    case .nodeStart: "node_start"
    case nil: "other"
    }
  }
}
