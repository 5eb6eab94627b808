import AloftAtomics
package import AloftEngine

/// Continues the TLS handshakes of a loop's clients one at a time, the newest first.
///
/// After a node's death all of its clients come at once. If each got its share of the loop, all
/// would wait for longer than they do, and begin again. Those that have just connected wait
/// longest, and of those that have given up nothing is computed. In between the loop does its other
/// work.
///
/// While the node can't serve requests, handshakes take a fifth of the loop's time. Otherwise the
/// clients, who try again and again, would take the processor time that the nodes need to elect a
/// leader, and none would ever be served.
@safe
package final class HandshakeTurns: @unchecked Sendable {
  // @unchecked: used on the loop only.
  private let loop: EventLoop
  /// The newest last. Those without bytes have gone.
  private var waiting: [ConnectionID] = []
  private var received: [ConnectionID: [UInt8]] = [:]
  private let isServing: () -> Bool
  private let handle: (ConnectionID, UnsafeRawBufferPointer) -> Void

  /// How much longer than the last turn a pause is.
  private static let pauseFactor: UInt64 = 4
  /// More than a handshake has at a time.
  private static let bytesMax = 32 << 10

  /// - Parameters:
  ///   - isServing: whether the node serves requests.
  ///   - handle: is called with what has arrived when it's the connection's turn.
  package init(
    _ loop: EventLoop, isServing: @escaping () -> Bool = { true },
    _ handle: @escaping (ConnectionID, UnsafeRawBufferPointer) -> Void
  ) {
    self.loop = loop
    self.isServing = isServing
    unsafe self.handle = unsafe handle
  }

  /// Bytes have arrived during a handshake.
  package func take(_ bytes: UnsafeRawBufferPointer, from id: ConnectionID) {
    if received[id] == nil {
      received[id] = []
      waiting.append(id)
      if waiting.count == 1 { goOn() }
    }
    unsafe received[id]?.append(contentsOf: bytes)
    if received[id]?.count ?? 0 > Self.bytesMax { pass(id) }
  }

  /// The connection is closed.
  package func forget(_ id: ConnectionID) { received[id] = nil }

  private func goOn() { loop.executeUnrefused { [self] in takeTurn() } }

  private func takeTurn() {
    let began = loop.machine.now()
    while let id = waiting.popLast(), !pass(id) {}
    guard !waiting.isEmpty else { return }
    if isServing() { return goOn() }
    let pause = max(1, loop.machine.now().saturatingMinus(began) * Self.pauseFactor / 1_000_000)
    let timer = loop.timers.start(afterMilliseconds: pause) { [self] in takeTurn() }
    if timer == nil { goOn() }
  }

  /// Returns false if the connection has gone.
  @discardableResult private func pass(_ id: ConnectionID) -> Bool {
    guard let bytes = received.removeValue(forKey: id) else { return false }
    unsafe bytes.withUnsafeBytes { unsafe handle(id, $0) }
    return true
  }
}
