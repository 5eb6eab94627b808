/// The memory that a queue's messages take, counted without any work when a message is taken.
///
/// A queued block no longer needs its `target`, so that field can hold a *running total*: the bytes
/// of the block and of all blocks before it in its class. A class then takes the difference between
/// the totals at its two ends. The totals wrap around, and may begin at any value.
extension MailboxQueue {
  /// A queue is light while it has fewer than 4,096 messages, each of fewer than 4,096 bytes. Those
  /// take 32 MiB at most, so its owner needn't count them. Returns whether the queue may have
  /// stopped being light with `block`, which has just been pushed.
  @inlinable @inline(__always)
  package func mayBeHeavy(with block: MessageBlock) -> Bool {
    unsafe block.header.pointee.count | count >= 4_096
  }

  /// Gives all blocks their running totals. Linear in their number.
  package mutating func beginCountingMemory() {
    for rank in 0..<Self.classes where newest[rank] != 0 {
      var block: MessageBlock = MessageBlock(address: newest[rank])
      var total: UInt64 = 0
      repeat {
        block = block.following
        total &+= UInt64(block.memoryBytes)
        block.setRunningTotal(total)
      } while block.word != newest[rank]
    }
  }

  /// Gives a block that was pushed behind `previous` its running total. Returns whether the total
  /// has passed a multiple of 64 KiB, which is a cheap occasion to look at `memoryBytes`.
  @inline(__always)
  package func countMemory(of block: MessageBlock, behind previous: MessageBlock) -> Bool {
    let before: UInt64 = previous.runningTotal
    let after: UInt64 = before &+ UInt64(truncatingIfNeeded: block.memoryBytes)
    block.setRunningTotal(after)
    return (before ^ after) &>> 16 != 0
  }

  /// The memory of all waiting messages. Valid only if `countMemory` has seen each block that was
  /// pushed behind another one since `beginCountingMemory`.
  package var memoryBytes: Int {
    var bytes: Int = 0
    for rank in 0..<Self.classes where newest[rank] != 0 {
      let last: MessageBlock = MessageBlock(address: newest[rank])
      let first: MessageBlock = last.following
      bytes += Int(last.runningTotal &- first.runningTotal) + first.memoryBytes
    }
    return bytes
  }
}

extension MessageBlock {
  /// The memory that the message takes: a whole block of a pool, which has 128 bytes at least, or
  /// else its header and its bytes. Bytes that several messages share count for each of them.
  @inline(__always)
  package var memoryBytes: Int {
    let pooled: Int = unsafe MessagePool.blockBytes(Int(header.pointee.sizeClass))
    return unsafe max(pooled, Self.headerBytes &+ Int(header.pointee.count))
  }

  fileprivate var following: MessageBlock { unsafe MessageBlock(address: header.pointee.link) }

  fileprivate var runningTotal: UInt64 { unsafe header.pointee.target.rawValue }

  fileprivate func setRunningTotal(_ total: UInt64) {
    unsafe header.pointee.target = MailboxID(rawValue: total)
  }
}
