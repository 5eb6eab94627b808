import AloftMembership
import AloftSession

/// The form of a node's snapshot: a head with the cluster's state, and then the sessions.
package enum SnapshotForm {
  private static let version: UInt8 = 1
  private static let headBytes = 24

  /// The part before the sessions.
  package static func snapshotHead(secret: [UInt8]?, cluster: [UInt8]) -> [UInt8] {
    let secretBytes = secret ?? Array(repeating: 0, count: SessionKeys.secretBytes)
    return ByteWriter.array(capacity: 8 + secretBytes.count + cluster.count) { writer in
      writer.put(version)
      writer.put(secret == nil ? 0 : 1 as UInt8)
      writer.put(UInt16(0))
      writer.put(UInt32(cluster.count))
      writer.put(raw: secretBytes)
      writer.put(raw: cluster)
    }
  }

  /// Nil for bytes that aren't a snapshot.
  package static func parts(
    ofSnapshot bytes: UnsafeRawBufferPointer
  ) -> (secret: [UInt8]?, cluster: [UInt8], sessions: UnsafeRawBufferPointer)? {
    guard bytes.count >= headBytes, unsafe bytes[0] == version else { return nil }
    let length = unsafe Int(
      UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self)))
    guard length <= bytes.count - headBytes else { return nil }
    let secret = unsafe bytes[1] == 1 ? Array(bytes[8..<headBytes]) : nil
    let cluster = unsafe Array(bytes[headBytes..<headBytes + length])
    return unsafe (
      secret, cluster, UnsafeRawBufferPointer(rebasing: bytes[(headBytes + length)...])
    )
  }
}
