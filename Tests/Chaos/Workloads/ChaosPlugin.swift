import Aloft
import AloftNode
import BenchClusterWorkloads
import BenchSupport

/// Adds the loads and history checkers of the chaos and soak tests to a node.
package struct ChaosPlugin: NodePlugin {
  private let runtime: Runtime
  private let sink: ChaosSink

  package init(_ runtime: Runtime, name: String) throws {
    let sink = ChaosSink()
    (self.runtime, self.sink) = (runtime, sink)
    try waitFor {
      let mailbox: Mailbox = try await runtime.mailbox(on: runtime.eventLoops[0], handler: sink)
      try runtime.registry.register("chaos-\(name)", mailbox)
    }
  }

  package func note(_ event: Node.Event) { ChaosOrders.note(event) }

  package func start(on node: Node) -> [any NodePart] {
    let load = ChaosLoad(node, runtime, sink)
    node.onCall { call, bytes in
      if !load.answer(call, bytes) { call.reply(bytes) }
    }
    return [
      load, SessionHistory(node, runtime, seed: UInt64.random(in: 1 ... .max)), SessionChurn(node),
      SessionClients(runtime), ChaosOrders(node: node), ReaderHistory(node, runtime),
      HeldHistory(node, runtime),
    ]
  }
}
