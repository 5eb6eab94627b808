package import AloftCluster

extension Node {
  /// The state of its disk, memory and certificates; nil after its end.
  package func resources() async -> NodeResources? { await onLoop { NodeResources($0) } }
}
