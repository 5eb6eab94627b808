import Aloft
import Synchronization

/// Sends an answer of any size on the control socket, as fast as the client reads.
final class ControlReply: ConnectionHandler {
  private struct State {
    var isClosed: Bool = false
    var isWritable: Bool = false
    var waiting: CheckedContinuation<Void, Never>?
  }

  /// The connection has ended before everything was sent.
  private struct Gone: Error {}

  /// Much less than a connection may queue.
  private static let sliceBytes: Int = 64 << 10

  private let state: Mutex<State> = .init(State())
  private let connection: Connection
  private let loop: EventLoop

  /// Handles the connection from now on. Call it on the connection's loop.
  init(_ connection: Connection, on loop: EventLoop) {
    self.connection = connection
    self.loop = loop
    connection.setHandler(self)
  }

  /// Returns when the connection has accepted all of the bytes.
  func write(_ bytes: [UInt8]) async throws {
    if state.withLock({ $0.isClosed }) { throw Gone() }
    for start in stride(from: 0, to: bytes.count, by: Self.sliceBytes) {
      try await write(slice: Array(bytes[start...].prefix(Self.sliceBytes)))
    }
  }

  /// Writes the rest of the answer, and closes the connection behind it.
  func finish(with text: String) async {
    try? await write(Array(text.utf8))
    try? loop.execute { [connection] in connection.close() }
  }

  private func write(slice: [UInt8]) async throws {
    while true {
      state.withLock { $0.isWritable = false }
      switch try await loop.run({ [connection] in connection.write(slice) }) {
      case .accepted: return
      case .closed: throw Gone()
      case .wouldBlock: await room()
      }
    }
  }

  /// Waits until there may be room, or the connection has ended.
  private func room() async {
    await withCheckedContinuation { continuation in
      let isOver: Bool = state.withLock { state in
        if state.isClosed || state.isWritable { return true }
        state.waiting = continuation
        return false
      }
      if isOver { continuation.resume() }
    }
  }

  // MARK: Events of the connection

  func received(_ connection: Connection, _ bytes: RawSpan) {}

  /// The client may have finished sending, and still wait for the answer.
  func readClosed(_ connection: Connection) {}

  func writable(_ connection: Connection) { wake { $0.isWritable = true } }

  /// It closes behind the answer.
  func draining(_ connection: Connection) {}

  func closed(_ connection: Connection, reason: CloseReason) { wake { $0.isClosed = true } }

  private func wake(_ change: (inout State) -> Void) {
    let waiting: CheckedContinuation<Void, Never>? = state.withLock { state in
      change(&state)
      return state.waiting.take()
    }
    waiting?.resume()
  }
}
