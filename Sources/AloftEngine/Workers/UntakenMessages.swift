import AloftQueue

/// Messages for a worker process that have left its mailbox, and that the system hasn't taken
/// whole: first those in the channel's queue, then those that wait for room in it. If the process
/// ends, they are the next one's.
struct UntakenMessages: ~Copyable {
  /// With the number of the channel's bytes up to its end, once it is written.
  private var entries: [(block: MessageBlock, end: Int)] = []
  private var writtenCount: Int = 0

  deinit { for entry in entries { MessageBlock.release(entry.block) } }

  var count: Int { entries.count }
  var isEmpty: Bool { entries.isEmpty }
  var hasWaiting: Bool { writtenCount < entries.count }
  var firstWaiting: MessageBlock? { hasWaiting ? entries[writtenCount].block : nil }

  mutating func append(_ message: consuming Message) { entries.append((message.take(), 0)) }

  /// `firstWaiting` was written.
  mutating func wrote(upTo end: Int) {
    entries[writtenCount].end = end
    writtenCount += 1
  }

  /// Releases those within the channel's first `taken` bytes.
  mutating func forget(taken: Int) {
    var count: Int = 0
    while count < writtenCount, entries[count].end <= taken {
      MessageBlock.release(entries[count].block)
      count += 1
    }
    if count > 0 { entries.removeFirst(count) }
    writtenCount -= count
  }

  /// The channel is gone: all wait for another one.
  mutating func rewind() { writtenCount = 0 }
}
