internal import AloftAtomics
internal import AloftC
internal import AloftCluster
internal import AloftEngine

/// The ways from a caller to the node's two loops. The program loop is the one that the header
/// calls "the node's loop".
extension ClusterHandle {
  /// Has `body` run on the program loop: soon, and not during this call.
  func send(_ body: @escaping @Sendable (ClusterHandle, NodeEndpoint?) -> Void) throws(AloftError) {
    if EventLoop.current === loop, node == nil { throw .stopped }
    try loop.execute { [self] in body(self, node) }
  }

  /// Has `body` run on the home loop, with nil if the node is stopping or has stopped.
  func sendHome(_ body: @escaping (ClusterNode?) -> Void) {
    relay.loops.send { [self] in body(relay.sessions?.node) }
  }

  /// Has `body` start some work on the home loop. Unless this throws, `receive` gets the result
  /// once, on the program loop. The request passes through that loop, whose inbox limits callers.
  func request<Value: Sendable>(
    _ body: @escaping @Sendable (ClusterNode, Promise<Result<Value, AloftError>>) -> Void,
    receive: @escaping (Result<Value, AloftError>) -> Void
  ) throws {
    typealias Outcome = Promise<Result<Value, AloftError>>
    try Outcome(ended: .failure(.runtimeClosed), receive).begin { promise in
      try send { handle, _ in
        let returning = Outcome(ended: .failure(.runtimeClosed)) { result in
          handle.relay.loops.toProgram { promise.complete(result) }
        }
        handle.sendHome { node in
          guard let node else { return returning.complete(.failure(.stopped)) }
          body(node, returning)
        }
      }
    }
  }

  /// Runs `body` on the home loop and waits for it; see "Asked" in the header. Other threads don't
  /// need the program loop for that, so they get an answer also while it hangs.
  func ask<Value: Sendable>(
    _ body: @escaping @Sendable (ClusterNode) throws -> Value
  ) throws -> Value {
    if !isHere { try EventLoop.checkMayBlock(": have this done on the other one") }
    return try relay.loops.ask { [self] in
      guard let node: ClusterNode = relay.sessions?.node else { throw AloftError.stopped }
      return try body(node)
    }
  }

  /// The same on the program loop.
  func askEndpoint<Value: Sendable>(
    _ body: @escaping @Sendable (NodeEndpoint) throws -> Value
  ) throws -> Value {
    try loop.done { [self] _ in
      guard let node else { throw AloftError.stopped }
      return try body(node)
    }
  }
}
