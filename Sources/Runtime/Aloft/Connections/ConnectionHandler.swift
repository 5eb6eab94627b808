public import AloftEngine

/// Receives the events of connections as callbacks: the interface for hot paths.
///
/// One handler may serve many connections on many loops. Each call is made on the connection's own
/// event loop, one at a time for each connection. It must not block, because the loop's other
/// connections wait meanwhile. State of a handler that serves several loops must be safe to share.
///
/// ```swift
/// final class Echo: ConnectionHandler {
///   func received(_ connection: Connection, _ bytes: RawSpan) {
///     connection.write(bytes)
///   }
///   func draining(_ connection: Connection) { connection.close() }
/// }
/// ```
public protocol ConnectionHandler: AnyObject, Sendable {
  /// Inferred: `Void` if the handler has `writable`, and otherwise ``Unimplemented``.
  associatedtype WritableResult = Void

  /// The connection was accepted, or has connected. The first call.
  func opened(_ connection: Connection)
  /// Bytes have arrived, or with framing a whole message. They are valid until the call returns.
  func received(_ connection: Connection, _ bytes: RawSpan)
  /// The peer has finished sending. The default implementation calls `close`. A peer that finishes
  /// within a line or a frame is reset instead, and `closed` gets `EBADMSG`.
  func readClosed(_ connection: Connection)
  /// There is room in the queue again, after a write returned `wouldBlock`. Without this method, a
  /// write that finds no room resets the connection, so that its peer sees no gap.
  @discardableResult
  func writable(_ connection: Connection) -> WritableResult
  /// The runtime is shutting down, and is quiet or has used half of its limit. Close the connection
  /// once it is owed nothing. The default implementation can't know that, so it leaves the
  /// connection open and unread for at least half of the limit, and then resets it and counts it
  /// in the report: see `docs/guides/SHUTDOWN.md`.
  func draining(_ connection: Connection)
  /// The connection has ended. The last call, and the only one for a failed attempt to connect.
  /// Its names are free already. New connections wait for this call if it is late, so a client that
  /// returns isn't `opened` before it.
  func closed(_ connection: Connection, reason: CloseReason)
  /// A listener had to refuse a connection. Reported once, until it accepts one again. The default
  /// implementation logs the limit that was reached.
  func refused(_ error: AloftError)
}

extension ConnectionHandler {
  public func opened(_ connection: Connection) {}
  public func readClosed(_ connection: Connection) { connection.close() }
  /// Does nothing. Its result tells Aloft that the handler has no `writable` of its own.
  @discardableResult
  public func writable(_ connection: Connection) -> Unimplemented { Unimplemented() }
  public func draining(_ connection: Connection) { connection.awaitAnswers() }
  public func closed(_ connection: Connection, reason: CloseReason) {}
  public func refused(_ error: AloftError) { EventLoop.current?.limits.reportRefusal(error) }
}

extension Connection {
  /// Its present handler, if it is of that type. On its event loop.
  package func handler<Handler: ConnectionHandler>(_ type: Handler.Type) -> Handler? {
    let present = AloftEngine.EventLoop.owner(of: id)?.connections.handler(of: id)
    return (present as? HandlerAdapter<Handler>)?.handler
  }
}

/// A handler whose protocol can tell a peer to send no more requests. A shutdown has it do so at
/// once, whereas other connections aren't read until they are told `draining`.
package protocol RequestRefusing {
  /// The answer that is under way goes on. Returns false if this connection can't refuse requests.
  func refuseFurtherRequests(on connection: Connection) -> Bool
}

/// Between the engine's handler class and the user's protocol.
package final class HandlerAdapter<Handler: ConnectionHandler>: AloftEngine.ConnectionHandler,
  @unchecked Sendable
{
  // @unchecked: both stored properties are immutable and Sendable.
  fileprivate let handler: Handler

  package init(_ handler: Handler, settings: ConnectionSettings) {
    self.handler = handler
    super.init(settings: settings)
  }

  package override var hasWritable: Bool {
    (handler as? any ForwardingHandler)?.hasWritable
      ?? (Handler.WritableResult.self != Unimplemented.self)
  }

  package override var isOutputComplete: Bool {
    isInternal || (handler as? any ForwardingHandler)?.isOutputComplete == true
  }

  package override func opened(_ id: ConnectionID) { handler.opened(Connection(id)) }

  package override func received(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
    unsafe handler.received(Connection(id), bytes.bytes)
  }

  package override func ended(_ id: ConnectionID) { handler.readClosed(Connection(id)) }

  package override func writable(_ id: ConnectionID) { handler.writable(Connection(id)) }

  package override func willDrain(_ id: ConnectionID) -> Bool {
    (handler as? any RequestRefusing)?.refuseFurtherRequests(on: Connection(id)) ?? false
  }

  package override func broke(_ id: ConnectionID) { (handler as? any ForwardingHandler)?.broke() }

  package override func draining(_ id: ConnectionID) { handler.draining(Connection(id)) }

  package override func closed(_ id: ConnectionID, _ reason: CloseReason) {
    handler.closed(Connection(id), reason: reason)
  }

  package override func refused(_ errno: Int32) { handler.refused(AloftError(refusal: errno)) }
}
