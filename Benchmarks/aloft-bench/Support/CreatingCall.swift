/// The calls by which `6-balance` creates its sessions.
package enum CreatingCall: String, CaseIterable, Sendable {
  /// `await sessions.create()`.
  case create
  /// `create` with a callback: on the node's loop, on another loop, or on a thread that is no loop.
  case callbacks
  case otherLoop = "other-loop"
  case thread
  /// A `SessionClient` that is connected to the node.
  case client
}
