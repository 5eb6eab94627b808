import AloftSession
import AloftSystem

/// The secret that all nodes of a cluster get from its log. Both parts are nil until then.
final class ClusterSecret {
  @Secret private(set) var bytes: [UInt8]? = nil
  /// Makes the texts of sessions' IDs, and the IDs of names.
  private(set) var keys: SessionKeys?

  func set(_ bytes: [UInt8]) {
    self.bytes = bytes
    keys = SessionKeys(secret: bytes)
  }
}
