import Foundation

/// The settings that all nodes and clients of the bench share.
package enum ClusterSettings {
  /// The key of every cluster.
  package static let key: [UInt8] = Array("the bench's own cluster key".utf8)
  /// With a connection string, each cluster is a schema there, named after its folder.
  package static let store: String? = ProcessInfo.processInfo.environment["ALOFT_BENCH_STORE"]
}
