/// A node's attachments by number. They are in shards, so that neither growing nor searching them
/// holds up the home loop when there are a million.
struct AttachmentTable {
  static var shardCount: Int { 64 }

  private(set) var shards: [[UInt64: Attachment]] = Array(repeating: [:], count: shardCount)

  /// Runs of numbers share a shard, or all shards would grow in the same turn.
  private static func shard(_ number: UInt64) -> Int { Int(number >> 10) % shardCount }

  subscript(number: UInt64) -> Attachment? {
    get { shards[Self.shard(number)][number] }
    set { shards[Self.shard(number)][number] = newValue }
  }
}
