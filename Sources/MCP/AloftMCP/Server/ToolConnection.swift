/// One client of a server, for a transport of the program's own: messages in, messages out.
///
/// ```swift
/// let connection = ToolConnection(to: server) { message in outbox.yield(message) }
/// for await message in inbox { connection.receive(message) }
/// connection.close()
/// ```
public final class ToolConnection: Sendable {
  private let client: ToolClient
  private let caller: ToolServer.Caller?

  /// Connects a client of any revision.
  /// - Parameters:
  ///   - server: what answers.
  ///   - caller: who the client is. Without one it gets nothing that has `scopes` or `isVisible`.
  ///   - send: gets each JSON-RPC message for the client, as one line of UTF-8. It is called on any
  ///     thread, also on several at a time, and must neither block nor use this connection.
  public convenience init(
    to server: ToolServer, as caller: ToolServer.Caller? = nil,
    send: @escaping @Sendable ([UInt8]) -> Void
  ) {
    self.init(to: server, as: caller, isTrusted: false, send: send)
  }

  /// - Parameter isTrusted: without a caller, nothing is restricted.
  package init(
    to server: ToolServer, as caller: ToolServer.Caller?, isTrusted: Bool,
    send: @escaping @Sendable ([UInt8]) -> Void
  ) {
    self.caller = caller
    client = ToolClient(of: server, principal: caller?.principal, isTrusted: isTrusted) {
      send($0.bytes)
    }
  }

  deinit { client.close() }

  /// Takes one JSON-RPC message of the client, on any thread. It doesn't wait for a tool.
  public func receive(_ message: [UInt8]) { client.receive(message, from: caller) }

  /// Cancels the calls in flight, as releasing the connection does.
  public func close() { client.close() }
}
