import AloftClientCore
import AloftEngine

/// How the listener, on the home loop, reaches a client: through a loop of the program, or
/// as a single request.
enum ListenerChannel {
  case sibling(SiblingChannel)
  case request(TokenRequestChannel)

  /// Nil for a token request, which has no connection of the node's runtime.
  var id: ConnectionID? {
    switch self {
    case .sibling(let channel): channel.id
    case .request: nil
    }
  }

  /// The client's address; nil if it has disconnected.
  var address: SocketAddress? {
    switch self {
    case .sibling(let channel): channel.address
    case .request: nil
    }
  }

  /// Sends a frame, now or as soon as the client has read the previous ones.
  func send(_ frame: [UInt8]) {
    switch self {
    case .sibling(let channel): channel.send(frame)
    case .request(let channel): channel.send(frame)
    }
  }

  /// The client has to read something before more is sent to it. `ClientListener.hasMoreRoom`
  /// follows.
  var isBlocked: Bool {
    switch self {
    case .sibling(let channel): channel.isBlocked
    case .request: false
    }
  }

  /// Whether fewer bytes than that are queued. After a false, the caller asks again later.
  func hasQueuedLess(than bytes: Int) -> Bool {
    switch self {
    case .sibling(let channel): channel.hasQueuedLess(than: bytes)
    case .request: true
    }
  }

  func pauseReading() {
    switch self {
    case .sibling(let channel): channel.setPaused(true)
    case .request: break
    }
  }

  func resumeReading() {
    switch self {
    case .sibling(let channel): channel.setPaused(false)
    case .request: break
    }
  }

  /// Sends what is queued, then closes.
  func close() {
    switch self {
    case .sibling(let channel): channel.close()
    case .request(let channel): channel.close()
    }
  }
}
