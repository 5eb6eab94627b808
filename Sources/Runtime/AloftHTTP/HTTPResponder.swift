package import AloftHTTPCodec

/// Takes an exchange over from the server's handler, and answers it without a task. All calls come
/// on the connection's event loop.
package protocol HTTPResponder: AnyObject {
  /// There is room again after a write that would have blocked.
  func writable()
  /// The runtime is being shut down, or the client sends nothing more: the answer has to end.
  func draining()
  /// Nobody is there any more.
  func closed()
}

/// A response whose head is sent when its source is ready. It may answer any number of requests.
package protocol HTTPDeferredResponse: AnyObject, Sendable {
  /// Returns false if the request has an answer, or its connection has ended.
  func respond(to exchange: HTTPExchange, _ fields: HTTPFields) -> Bool
  /// In place of that, on any thread, where the connection is another server's.
  func write(to write: ([UInt8]) async throws -> Void) async throws
}

extension HTTPExchange {
  /// The handler hears no more of this exchange's answer. Returns false if it has one already.
  package func handOver(to responder: any HTTPResponder) -> Bool {
    core.handOver(number, to: responder)
  }
}
