/// The latest calls that a loop's mailboxes have accepted, which don't watch their mailbox yet.
///
/// A call ends with its mailbox, but a watch costs more than the rest of a call, and nearly all
/// calls are answered before any mailbox ends. So they get their watches only when a mailbox of the
/// loop is about to end, or when many are unanswered. Used on the loop's thread only.
@safe
final class RecentCalls {
  /// Bounds the memory of calls that are over, and the work before a mailbox's end.
  private static let countMax: Int = 256

  @safe @exclusivity(unchecked) private var calls: [PendingCall] = []

  /// The end of the call's mailbox must not have begun.
  func add(_ call: PendingCall, on loop: EventLoop) {
    while calls.last?.isOver == true { calls.removeLast() }
    calls.append(call)
    guard calls.count == Self.countMax else { return }
    calls.removeAll { $0.isOver }
    if calls.count > Self.countMax / 2 { watchAll(on: loop) }
  }

  /// Must be called before the end of any mailbox of the loop begins.
  func watchAll(on loop: EventLoop) {
    guard !calls.isEmpty else { return }
    let unwatched: [PendingCall] = calls
    calls = []
    for call in unwatched { call.watchMailbox(on: loop) }
  }
}
