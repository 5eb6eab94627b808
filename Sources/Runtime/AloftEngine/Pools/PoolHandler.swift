/// Opens, closes and checks a pool's resources, by slot. It is called on the pool's home loop, or
/// after that has ended on the thread that returns a resource, and must not block. It reports each
/// outcome to the pool, during the call or later, from any thread.
///
/// Open, and so public, for the reason that `ConnectionHandler` is.
open class PoolHandler: @unchecked Sendable {
  // @unchecked: no stored properties; subclasses prove their own.
  public init() {}

  /// `PoolCoordinator.opened` or `openFailed` follows.
  open func open(_ slot: Int, upstream: Int) {}
  /// Makes another attempt to open the slot's resource, unless the outcome has been reported. See
  /// `PoolAction.retry`.
  open func retry(_ slot: Int, upstream: Int, rank: UInt8, isRequired: Bool) {}
  /// With so many attempts that haven't ended, none is retried, for each may hold a thread. Linux
  /// gives up connecting after 127 seconds.
  package static var attemptsMax: Int { 128 }
  /// The home has taken its last turn, so a call that waits there will never end by itself.
  open func loopEnded() {}
  /// `PoolCoordinator.closed` follows.
  open func close(_ slot: Int) {}
  /// `PoolCoordinator.checked` follows.
  open func check(_ slot: Int) {}
  open var hasCheck: Bool { false }
  /// Undoes what a borrower has left unfinished. `PoolCoordinator.checked` follows.
  open func reset(_ slot: Int) {}
  open var hasReset: Bool { false }
  /// Whether a close waits for the blocking work that may use the resource.
  open var awaitsJobs: Bool { false }
  /// Whether it also waits for a check that is overdue, and for the holder of a stale lease.
  open var awaitsHolders: Bool { false }
  /// The pool no longer waits for the outcome of a slot's call. False if that has been reported
  /// already. After true it must not be reported, and a resource that is opened later has to be
  /// closed.
  open func abandon(_ slot: Int) -> Bool { false }
  /// Whether a slot may get a call before the last one has ended or passed its time limit.
  open var overlapsCalls: Bool { true }
  /// A slot's lease was taken back from its holder.
  open func reclaimed(_ slot: Int) {}
  /// The pool is drained: the last call.
  open func drained() {}
}
