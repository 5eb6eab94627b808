import AloftPool

/// What is sent to a pool's home, or to a loop that keeps some of its resources. Its memory is
/// the sender's, and there is one for each thing that can be under way, so nothing is refused.
struct PoolMessage {
  enum Kind {
    /// A slot's lease has ended, and the resource came home.
    case returned(LeaseEnding)
    /// What became of opening, closing and checking it.
    case opened, openFailed, closed
    case checked(isSound: Bool)
    /// There is a shared idle resource.
    case wake
    case waiter, cancel
    /// A loop has brought what it kept.
    case flushed
    /// A `PoolErrand`. The home frees this message.
    case errand
  }

  /// `MailboxWord`'s.
  var link: UInt = 0
  var kind = Kind.wake
  /// A slot, or a loop's position.
  var number: UInt32 = 0
  /// A lease, or a retained waiter or errand.
  var word: UInt = 0
}

/// Work for a pool's home that waits among the messages.
final class PoolErrand {
  let body: (PoolCoordinator, UInt64) -> Void

  init(_ body: @escaping (PoolCoordinator, UInt64) -> Void) { self.body = body }
}
