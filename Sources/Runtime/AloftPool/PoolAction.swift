/// What the logic of a pool asks for. In the order given, but for `seek`, which comes last.
package enum PoolAction: Equatable, Sendable {
  /// Open a resource; `opened` or `openFailed` follows.
  case open(slot: Int, upstream: Int)
  /// Make another attempt beside those under way in the slot. They have one outcome together: the
  /// first resource, or the last failure.
  /// It replaces the retry of the same `rank`. Unless it `isRequired`, it is made only for a
  /// program that is known to tell a slot's attempts apart.
  case retry(slot: Int, upstream: Int, rank: UInt8, isRequired: Bool)
  /// Close it; `closed` follows.
  case close(slot: Int)
  /// Check whether it works, or reset it if it came back doubtful; `checked` follows.
  case check(slot: Int)
  /// Hand it to the waiter, which has waited longest.
  case lend(slot: Int, to: WaiterID)
  case refuse(WaiterID, PoolRefusal)
  /// Nobody waits for it: make it available to all threads.
  case shareIdle(slot: Int)
  /// It has been idle for long: put it where waiters get it only after a check.
  case park(slot: Int)
  /// Recall it at its next return, or no longer.
  case recall(slot: Int, Bool)
  /// Bring it if it is idle.
  case fetch(slot: Int)
  /// Take it from its borrower.
  case reclaim(slot: Int)
  /// Opening, checking or closing it has taken too long. Give that up, unless its outcome is on the
  /// way; `abandoned` follows.
  case abandon(slot: Int)
  /// A waiter needs the slot of a resource that is slow to close. As `abandon`, for a program that
  /// allows a slot's calls to overlap.
  case yield(slot: Int)
  /// There are waiters: bring idle resources, then say `sought`.
  case seek
  /// From now on nothing may be lent but by `lend`.
  case shut
  /// Nothing is open any more.
  case drained
}

/// How a lease ends, and in what state the resource comes back.
package enum LeaseEnding: Equatable, Sendable {
  /// The resource works, and may be lent again.
  case sound
  /// Its borrower says that it is broken, or has lost it.
  case broken
  /// Its borrower hasn't vouched for it: reset it if the pool can, otherwise close it.
  case doubtful
  /// It is doubtful, and can't be reset.
  case lost
  /// The pool took it from its borrower.
  case reclaimed
}

/// Why a lease was refused, with the numbers that matter.
public enum PoolRefusal: Error, Equatable, Sendable {
  /// There are as many waiters as allowed.
  case queueFull(waiting: Int, max: Int)
  /// It waited for this many nanoseconds.
  case timedOut(waited: UInt64)
  /// All upstreams failed this many times in a row; the next attempt is due in `retryIn`
  /// nanoseconds.
  case upstreamDown(failures: Int, retryIn: UInt64)
  /// The pool drains, or has been drained, or its runtime has ended.
  case closed
  /// The waiter cancelled its request.
  case cancelled
}
