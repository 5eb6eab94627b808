public import AloftAtomics

/// How many encrypted clients of one event loop may connect at a time.
///
/// When a node dies, all of its clients want to connect to others. If a process began with all of
/// its own at once, most handshakes would take longer than their clients wait, and would have been
/// computed in vain. So the window grows with each client that is admitted, and shrinks with each
/// that isn't served in time, like the congestion window of TCP (Jacobson, 1988).
///
/// Used on the loop only.
final class DialWindow {
  private var size = 32.0
  private var underWay = 0
  private var waiting = TurnQueue<SessionClientCore>()

  private static let sizeMin = 4.0

  /// Has a client connect, now or later. `leave` follows, or `gaveUp` if it ends before its turn.
  func enter(_ client: SessionClientCore) {
    waiting.append(client)
    admit()
  }

  /// A client that was waiting has ended.
  func gaveUp() { waiting.noteOver() }

  /// A client is connected, or has failed.
  /// - Parameter isServed: false if the node had no time for it; nil for any other failure.
  func leave(isServed: Bool?) {
    underWay -= 1
    switch isServed {
    case true?: size += 1
    case false?: size = max(Self.sizeMin, size * 0.9)
    case nil: break
    }
    admit()
  }

  private func admit() {
    while underWay < Int(size), let client = waiting.next() {
      underWay += 1
      client.connect()
    }
  }
}

extension SessionClientCore: Turn {}
