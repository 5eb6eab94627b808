import AloftCluster
import AloftEngine
import AloftUV

extension LoopGroup {
  /// Starts a node whose program loop is the group's first.
  func startNode(
    _ options: NodeOptions, onEvent: @escaping @Sendable (NodeEvent) -> Void = { _ in }
  ) throws -> ClusterNode {
    try loops[0].ask { [self] in
      let all = NodeLoops(home: try nodeThread.loop(), program: loops[0], all: loops)
      let started = try NodeEndpoint.start(options, on: all, names: names, clientListener: nil)
      started.endpoint.onEvent = onEvent
      return started.node
    }
  }
}
