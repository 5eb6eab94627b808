import AloftClientCore
import AloftEngine

/// The home loop's side of a client's connection that another loop serves.
///
/// Bytes that are sent are unconfirmed until that loop has reported what it has queued. With too
/// many of them the channel is blocked. So no more is on its way than a connection's queue holds,
/// however busy the other loop is.
final class SiblingChannel {
  let id: ConnectionID
  let address: SocketAddress?
  private let sibling: SiblingListener
  /// Bytes sent since the last report was asked for, and before.
  private var unconfirmed = 0
  private var asked = 0
  private var isAsking = false
  /// Bytes that were queued when the other loop last reported.
  private var queued = 0
  /// Bytes received from the client that the other loop isn't told about yet.
  private var processed = 0

  private static let unconfirmedMax = 1 << 20
  private static let askedFrom = 64 << 10

  init(_ id: ConnectionID, _ address: SocketAddress?, _ sibling: SiblingListener) {
    self.id = id
    self.address = address
    self.sibling = sibling
  }

  func send(_ frame: [UInt8]) {
    unconfirmed += frame.count
    sibling.send(frame, to: id)
    if unconfirmed >= Self.askedFrom { ask() }
  }

  var isBlocked: Bool { asked + unconfirmed >= Self.unconfirmedMax }

  func hasQueuedLess(than bytes: Int) -> Bool {
    if !isBlocked, queued + asked + unconfirmed < bytes { return true }
    ask()
    return false
  }

  private func ask() {
    if isAsking { return }
    isAsking = true
    (asked, unconfirmed) = (unconfirmed, 0)
    sibling.report(id)
  }

  /// The other loop has passed on what had been sent when it was asked, and has this much queued.
  func reported(_ queued: Int) {
    isAsking = false
    asked = 0
    self.queued = queued
    if unconfirmed >= Self.askedFrom { ask() }
  }

  /// The home loop has processed bytes of the client.
  func process(_ bytes: Int) {
    processed += bytes
    guard processed >= SiblingListener.unprocessedMax / 2 else { return }
    sibling.processed(processed, of: id)
    processed = 0
  }

  func admit(_ grant: ClientGrant) { sibling.admit(id, grant) }

  func setPaused(_ isPaused: Bool) { sibling.setPaused(id, isPaused) }

  func close() { sibling.close(id) }
}
