import AloftAtomics
import AloftSession

/// Limits the requests that a client has under way, and queues the others. Writes that wait for the
/// cluster's storage have a window of their own, so that no read waits behind them.
final class SendWindow {
  /// A node accepts 1,024 requests of a connection at a time.
  static let sizeMax: Int = 512
  /// A window that is refused gives up one place, and takes it back after so many slow successes.
  private static let successesPerPlace: Int = 10

  /// Of its requests, in bytes.
  var backlog: Backlog = .init(sharesServer: true)
  /// Its unanswered requests, and those of them that are sent on the present connection.
  var count: Int = 0
  var onTheirWay: Int = 0
  private var size: Int = sizeMax
  private var successes: Int = 0
  private var unsent = FIFO<UInt32>()

  var isFull: Bool { onTheirWay >= size }

  /// Whether its requests are slow, and with the held ones would take half of its places.
  /// Answers come in batches, so a window that is overloaded is often not full.
  func isBusy(held: Int) -> Bool { backlog.isCongested && 2 * (count + held) >= size }

  func append(_ number: UInt32) { unsent.append(number) }

  /// The next request to send, if there is room for it.
  func next() -> UInt32? {
    unsent.compact(above: 256)
    return isFull ? nil : unsent.next()
  }

  /// The connection has ended.
  func reset() { (unsent, onTheirWay, size) = (FIFO(), 0, Self.sizeMax) }

  /// Follows the answers of a node that limits the wait of writes. A refusal costs that node almost
  /// as much as a write, so the client makes most of them itself.
  func adapt(to outcome: SessionOutcome, isQuick: Bool) {
    if case .queueFull? = outcome.reason {
      size = max(1, size - 1)
    } else if !outcome.code.isInconclusive, size < Self.sizeMax {
      successes += isQuick ? Self.successesPerPlace : 1
      if successes >= Self.successesPerPlace { (size, successes) = (size + 1, 0) }
    }
  }
}
