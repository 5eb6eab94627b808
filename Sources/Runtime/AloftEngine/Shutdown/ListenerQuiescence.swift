import Synchronization

/// Empties the queues of the program's listeners before they are closed.
///
/// Closing a listener resets the connections in its queue, and a balancer can't repeat a POST that
/// it has sent on one. So the listeners first refuse new handshakes, and go on accepting.
final class ListenerQuiescence: AcceptedWork {
  /// Longer than a round trip to a balancer, which completes a begun handshake and sends its
  /// request.
  private static let quietMs: UInt64 = 20
  /// For a kernel that doesn't let a listener refuse handshakes.
  private static let waitMsMax: UInt64 = 500

  private unowned let loop: EventLoop
  private let isChosen: (ConnectionHandler) -> Bool
  private let beganMs: UInt64
  private var arrivedMs: UInt64
  private var accepted: UInt64

  init(_ loop: EventLoop, of isChosen: @escaping (ConnectionHandler) -> Bool) {
    self.loop = loop
    self.isChosen = isChosen
    beganMs = loop.nowMs
    arrivedMs = beganMs
    accepted = loop.statistics.accepted.load(ordering: .relaxed)
  }

  func isAwaited() -> Bool {
    let acceptedNow: UInt64 = loop.statistics.accepted.load(ordering: .relaxed)
    let nowMs: UInt64 = loop.nowMs
    if countUnfinished() > 0 || acceptedNow != accepted { arrivedMs = nowMs }
    accepted = acceptedNow
    return !listeners.isEmpty && nowMs < min(arrivedMs + Self.quietMs, beganMs + Self.waitMsMax)
  }

  func countUnfinished() -> Int {
    let unadmitted: Int = loop.acceptor.arrivalCount
    return listeners.reduce(unadmitted) { $0 + loop.driver.quiesceListener($1) }
  }

  private var listeners: [UInt16] { loop.acceptor.indices(where: isChosen) }
}
