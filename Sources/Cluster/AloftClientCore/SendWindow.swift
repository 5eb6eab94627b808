import AloftAtomics
import AloftSession

/// Limits the requests that a client has under way, and queues the others. Writes that wait for the
/// cluster's storage have a window of their own, so that no read waits behind them.
final class SendWindow {
  /// A node accepts 1,024 requests of a connection at a time.
  static let sizeMax: Int = 512
  /// A window that is refused gives up one place, and takes it back after so many successes.
  private static let successesPerPlace: Int = 10

  /// A client has one share at its node, whichever principals it names.
  let source: Overload.Source
  /// Judges the wait for a place, and for a session's earlier writes.
  private(set) var limit: WaitLimit
  /// Its unanswered requests, and those of them that are sent on the present connection.
  var count: Int = 0
  var onTheirWay: Int = 0
  private var size: Int = sizeMax
  private var successes: Int = 0
  private var unsent = FIFO<UInt32>()

  init(of source: Overload.Source, _ overload: Overload) {
    (self.source, limit) = (source, WaitLimit(.client, overload))
  }

  var isFull: Bool { onTheirWay >= size }

  func append(_ number: UInt32) { unsent.append(number) }

  /// The next request to send, if there is room for it.
  func next() -> UInt32? {
    unsent.compact(above: 256)
    return isFull ? nil : unsent.next()
  }

  /// The connection has ended.
  func reset() { (unsent, onTheirWay, size) = (FIFO(), 0, Self.sizeMax) }

  /// All requests have their answers.
  func noteIdle() { size = Self.sizeMax }

  /// Follows a node's answer. A refusal costs that node almost as much as a write, so the client
  /// makes most of them itself. Those of one flight at most halve the window.
  func adapt(to outcome: SessionOutcome, of request: ClientRequest, now: UInt64) {
    if request.isStored, case .queueFull? = outcome.reason {
      limit.noteRefusal(request.age, of: source, deadline: request.deadline, now: now)
      size = min(size, max(1, request.sentAmong / 2, min(size, request.sentAmong + 1) - 1))
    } else if outcome.code.isInconclusive {
      return
    } else if size < Self.sizeMax {
      successes += limit.overload.concerns(source, now: now) ? 1 : Self.successesPerPlace
      if successes >= Self.successesPerPlace { (size, successes) = (size + 1, 0) }
    }
    limit.noteProgress(now: now)
  }
}
