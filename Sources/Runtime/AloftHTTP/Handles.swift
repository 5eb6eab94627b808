package import Aloft
import AloftHTTPCodec

// For the C API, whose handles are values: what a connection is used for at this moment. On the
// connection's event loop.

extension HTTPExchange {
  /// The exchange with that number; nil once it's over.
  package init?(_ connection: Connection, number: UInt64) {
    guard let core = connection.handler(HTTPConnection.self),
      let number = UInt32(exactly: number), core.isCurrent(number)
    else { return nil }
    self.init(core: core, number: number)
  }

  /// The value by which `init(_:number:)` finds it again.
  package var handleNumber: UInt64 { UInt64(number) }
}

extension WebSocket {
  /// The socket that a connection is; nil if it is none.
  package init?(_ connection: Connection) {
    guard let core = connection.handler(WebSocketCore.self) else { return nil }
    self.init(core: core)
  }
}

extension WebSocket {
  /// Any thread: a message as it is sent to any client.
  package static func frame(_ bytes: RawSpan, isText: Bool) -> Message {
    var out: [UInt8] = []
    WebSocketFrame.write(isText ? .text : .binary, bytes, into: &out)
    return Message(copying: out)
  }

  /// Whether a close may have that code.
  package static func canClose(with code: UInt16) -> Bool { WebSocketFrame.canSend(code) }
}
