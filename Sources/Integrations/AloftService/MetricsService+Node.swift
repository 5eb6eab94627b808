@_exported public import AloftRuntimeService
public import Aloft
public import AloftNode
internal import AloftOperations
public import Metrics

extension MetricsService {
  /// Reports the statistics of a runtime and its pools, and of a node, its cluster and their
  /// sessions.
  ///
  /// ```swift
  /// let metrics = MetricsService(runtime, node: cluster.node)
  /// ```
  public init(
    _ runtime: Runtime, node: Node?, every interval: Duration = .seconds(5),
    factory: any MetricsFactory = MetricsSystem.factory
  ) {
    self.init(runtime, every: interval, factory: factory)
    if let node { add { await Reading.all(of: node) } }
  }
}
