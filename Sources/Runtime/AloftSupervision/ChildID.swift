package import AloftAtomics

/// A child of one supervisor, as a value: its place in the supervisor's table, and a generation
/// that shows whether it still exists. Odd while it does; 0 belongs to no child.
package typealias ChildID = SlotHandle

/// Whether a child is restarted after it has ended.
public enum RestartPolicy: UInt8, Hashable, Sendable {
  /// It is restarted, however it ended.
  case permanent
  /// It is restarted if it failed, not when its work was done.
  case transient
  /// It is never restarted; its end removes it.
  case temporary
}

/// How a child, or an attempt to start it, has ended.
package enum ChildEnd: UInt8, Hashable, Sendable {
  /// By itself, with its work done.
  case normal
  /// By a failure.
  case failure
  /// It failed to start.
  case startFailure
}

/// The properties that children of a kind share; a supervisor has a few kinds, with many children
/// each.
package struct ChildKind: Hashable, Sendable {
  package var policy: RestartPolicy
  /// Milliseconds that a start may take before it counts as failed; 0 for no limit.
  package var startLimit: UInt32
  /// Milliseconds that an orderly stop may take before the child is killed. 0 kills it at once.
  package var stopLimit: UInt32

  /// A stop may take any time: for supervisors, which limit the time of their own children.
  package static let unlimited = UInt32.max

  package init(
    policy: RestartPolicy = .permanent, startLimit: UInt32 = 0, stopLimit: UInt32 = 5_000
  ) {
    self.policy = policy
    self.startLimit = startLimit
    self.stopLimit = stopLimit
  }
}

/// A supervisor's record of a child: 32 bytes.
struct ChildRecord {
  enum State: UInt8 {
    /// Not in use.
    case free
    /// Known, and not running.
    case idle
    /// Waits for the end of its back-off.
    case waiting
    case starting
    case running
    /// Was asked to stop.
    case stopping
    /// Is being killed.
    case killing
  }

  struct Flags: OptionSet {
    let rawValue: UInt8
    /// A walk over the children waits for it.
    static let walking = Flags(rawValue: 1)
    /// It is removed when it has ended.
    static let removed = Flags(rawValue: 2)
    /// It is started again when it has ended.
    static let restarted = Flags(rawValue: 4)
    /// The walk that starts the children skips it.
    static let skipped = Flags(rawValue: 8)
    /// Its mailbox and waiting messages are kept for the next start.
    static let kept = Flags(rawValue: 16)
    /// It is being killed because it didn't start in time.
    static let tooSlow = Flags(rawValue: 32)
    /// A deadline runs for it.
    static let armed = Flags(rawValue: 64)
    /// It was to keep its waiting messages, and won't be started for them: they are handled at its
    /// end.
    static let drained = Flags(rawValue: 128)
  }

  /// Odd while the record is in use.
  var generation: UInt32 = 0
  /// Neighbours in the order of starting; for a free record, `next` is the next free one.
  var previous = ChildRecord.none
  var next = ChildRecord.none
  /// Increases in the order of starting.
  var rank: UInt32 = 0
  /// The low bits of the tick at which it last started.
  var since: UInt32 = 0
  /// Changes with each state that a deadline may refer to.
  var epoch: UInt32 = 0
  var kind: UInt16 = 0
  var state = State.free
  /// Restarts since it last ran for long enough.
  var attempts: UInt8 = 0
  var flags = Flags()

  static let none = UInt32.max
}
