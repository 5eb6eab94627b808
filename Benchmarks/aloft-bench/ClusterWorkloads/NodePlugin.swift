import Aloft
import AloftNode

/// The behaviour that a program adds to `RoleNode`.
package protocol NodePlugin: Sendable {
  /// Prepares the runtime before its node joins the cluster.
  init(_ runtime: Runtime, name: String) throws

  /// Takes an event of the node, on the node's loop.
  func note(_ event: Node.Event)

  /// Sets the node's handler of calls, and returns the parts that take further orders.
  func start(on node: Node) -> [any NodePart]
}

/// The bench's plugin, which answers each call with its own bytes.
package struct EchoPlugin: NodePlugin {
  package init(_ runtime: Runtime, name: String) {}

  package func note(_ event: Node.Event) {}

  package func start(on node: Node) -> [any NodePart] {
    node.onCall { call, bytes in call.reply(bytes) }
    return []
  }
}
