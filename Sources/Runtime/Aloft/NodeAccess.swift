internal import AloftAtomics
package import AloftEngine
internal import AloftUV

// What the rim's module for clusters needs of the inside.

extension Runtime {
  package var engineNames: Names { group.names }

  /// A number for a listener of a node's own; given back by `closeListener`.
  package func claimListener() throws(AloftError) -> Int { try listeners.claim() }

  package func closeListener(_ index: Int) async {
    await Promise.value(ended: ()) { closed in
      listeners.close(index) { closed.complete(()) }
    }
  }
}

extension EventLoop {
  package var engineLoop: AloftEngine.EventLoop { core }

  /// On the loop: has a shutdown wait for a task whose connection has ended.
  package func waitAtShutdown(for task: Task<Void, Never>, of connection: Connection) {
    core.shutdown.waitFor(task, of: connection.id)
  }

  /// On the loop: whether a shutdown has yet to close the runtime's listeners.
  package var acceptsClients: Bool { core.shutdown.acceptsClients }

  /// Whether the calling task runs on this loop, and should let others run.
  package func isTimeToYield(after bytes: Int) -> Bool {
    isCurrent && core.scheduler.isTimeToYield(after: bytes)
  }
}
