import AloftAtomics
package import AloftEngine
package import AloftSession

/// Gives the rows that a lane's thread has read to their taker on the loop, over several turns.
///
/// In each turn the rows get as much time as they have waited for it, and at least one step. So an
/// idle loop pauses for about a millisecond, and a load advances on a loop whose turns are long, as
/// they are while the clients of a failed node return.
package final class RowFeeder: @unchecked Sendable {
  // @unchecked: any thread may create and start it; from then on it belongs to the loop.
  /// The rows between two readings of the clock.
  private static let stepBytes: Int = 256 << 10
  /// The most in one turn, however long they have waited: some 4,000 small sessions.
  private static let stepsMax: Int = 5

  private var rows: ArraySlice<JournalRow>
  private let loop: EventLoop
  private let take: @Sendable (JournalRow, _ now: UInt64) -> Bool
  private let done: @Sendable (_ areTaken: Bool) -> Void

  /// - Parameter take: returns false if it doesn't want the rest.
  package init(
    _ rows: [JournalRow], on loop: EventLoop,
    take: @escaping @Sendable (JournalRow, _ now: UInt64) -> Bool,
    done: @escaping @Sendable (_ areTaken: Bool) -> Void
  ) {
    (self.rows, self.loop, self.take, self.done) = (rows[...], loop, take, done)
  }

  /// Any thread: goes on in the loop's next turn.
  package func feedLater() {
    let now: UInt64 = loop.machine.now()
    loop.executeUnrefused { [self] in feed(waitingSince: now) }
  }

  /// On the loop: goes on at once.
  package func feed(waitingSince: UInt64) {
    var now: UInt64 = loop.machine.now()
    let end: UInt64 = now + now.saturatingMinus(waitingSince)
    var bytes: Int = 0
    var steps: Int = 0
    while let row: JournalRow = rows.popFirst() {
      guard take(row, now) else { return done(false) }
      bytes += row.byteCount
      guard bytes >= Self.stepBytes, !rows.isEmpty else { continue }
      (bytes, now) = (0, loop.machine.now())
      steps += 1
      guard now >= end || steps == Self.stepsMax else { continue }
      loop.scheduler.endTurnEarly()
      return feedLater()
    }
    done(true)
  }
}
