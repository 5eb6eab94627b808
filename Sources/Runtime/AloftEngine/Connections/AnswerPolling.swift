/// Decides whether a loop that expects an answer on a socket polls for it instead of sleeping.
///
/// A sleep and a wake-up take longer than a near peer needs to answer, and more processor time. A
/// peer that is far, slow or without a core makes polls vain: each vain one doubles the number of
/// answers for which the loop sleeps at once, and each one that pays halves it.
///
/// Where waking takes longer than a poll, two loops that both sleep never find out that they could
/// both poll. So all loops try at the same times, by the clock that a machine's processes share.
package struct AnswerPolling {
  /// Nanoseconds that a poll may take by default: about a sleep and a wake-up.
  package static let defaultWindow: UInt64 = 50_000
  private static let pauseMax: UInt32 = 1_023

  /// A trial takes the first half millisecond of every 67.
  private static func isTrial(_ now: UInt64) -> Bool { (now >> 19) & 127 == 0 }

  private let window: UInt64
  /// Something was sent that will be answered, and no event has come since.
  package private(set) var isExpected: Bool = false
  /// When the poll under way began.
  private var since: UInt64?
  /// Answers that aren't polled for after a vain poll, and how many of them are still to come.
  private var pause: UInt32 = 0
  private var pauseLeft: UInt32 = 0

  /// With a window of 0 it never polls.
  package init(window: UInt64) { self.window = window }

  @inline(__always)
  package mutating func expect() { isExpected = window > 0 }

  /// The loop has nothing to do, and an answer is expected: whether it looks again at once.
  package mutating func polls(now: UInt64) -> Bool {
    if let since {
      if now &- since < window || Self.isTrial(now) { return true }
    } else if pauseLeft > 0, !Self.isTrial(now) {
      pauseLeft -= 1
    } else {
      since = now
      return true
    }
    end(now: now)
    return false
  }

  /// Events have come, or the loop waits no longer.
  package mutating func end(now: UInt64) {
    isExpected = false
    guard let since = since.take() else { return }
    if now &- since < window {
      pause /= 2
      pauseLeft = 0
    } else {
      pause = min(2 * pause + 1, Self.pauseMax)
      pauseLeft = pause
    }
  }
}
