import AloftQueue

/// Messages for a worker process that have left its mailbox, and that it may not have read: first
/// those in its channel, then those in the channel's queue, then those that wait for room in it. If
/// the process ends, they are the next one's.
///
/// Positions count the channel's bytes. Of a message that the system has taken whole, only its
/// frame's position is kept, because the channel gives its bytes back.
struct UntakenMessages: ~Copyable {
  private static let headBytes: Int = 4
  private static let framesPrunedMin: Int = 256

  /// With the position of its end, once it is written.
  private var entries: [(block: MessageBlock, end: Int)] = []
  private var writtenCount: Int = 0
  private var frames: [Range<Int>] = []
  private var pruneAt: Int = framesPrunedMin
  /// Where the first message of this channel begins, and where the last one ends.
  private(set) var written: Range<Int>?

  deinit { for entry in entries { MessageBlock.release(entry.block) } }

  var isEmpty: Bool { entries.isEmpty }
  var hasWaiting: Bool { writtenCount < entries.count }
  var firstWaiting: MessageBlock? { hasWaiting ? entries[writtenCount].block : nil }

  /// How many don't lie within the channel's first `read` bytes.
  func countUnread(read: Int) -> Int {
    frames.count { $0.upperBound > read } + entries.count
  }

  mutating func append(_ message: consuming Message) { entries.append((message.take(), 0)) }

  /// `firstWaiting` was written.
  mutating func wrote(upTo end: Int) {
    entries[writtenCount].end = end
    written = (written?.lowerBound ?? frame(at: writtenCount).lowerBound)..<end
    writtenCount += 1
  }

  private func frame(at index: Int) -> Range<Int> {
    entries[index].end - entries[index].block.byteCount - Self.headBytes..<entries[index].end
  }

  /// Releases those within the channel's first `taken` bytes.
  /// - Parameter read: costs a system call, so it is asked only now and then.
  mutating func forget(taken: Int, read: @autoclosure () -> Int) {
    var count: Int = 0
    while count < writtenCount, entries[count].end <= taken {
      frames.append(frame(at: count))
      MessageBlock.release(entries[count].block)
      count += 1
    }
    if count > 0 { entries.removeFirst(count) }
    writtenCount -= count
    guard frames.count >= pruneAt else { return }
    let position: Int = read()
    frames.removeAll { $0.upperBound <= position }
    pruneAt = max(Self.framesPrunedMin, 2 * frames.count)
  }

  /// The channel is gone: all that the process hadn't begun to read wait for another one.
  /// - Parameter unread: the channel's bytes from the position `read` on.
  /// - Returns: the number of those that are given up, because they were read in part.
  mutating func rewind(read: Int, unread: [UInt8]) -> Int {
    forget(taken: read + unread.count, read: read)
    var lost: Int = 0
    if writtenCount > 0, frame(at: 0).lowerBound < read {
      MessageBlock.release(entries.removeFirst().block)
      lost += 1
    }
    var restored: [(block: MessageBlock, end: Int)] = []
    for frame in frames where frame.upperBound > read {
      if let block: MessageBlock = Self.restore(frame, from: unread, at: read) {
        restored.append((block, 0))
      } else {
        lost += 1
      }
    }
    entries.insert(contentsOf: restored, at: 0)
    (writtenCount, frames, written) = (0, [], nil)
    return lost
  }

  /// Nil unless the whole frame is there. A process that has left its group may have read on.
  private static func restore(_ frame: Range<Int>, from bytes: [UInt8], at offset: Int)
    -> MessageBlock?
  {
    let (start, end): (Int, Int) = (frame.lowerBound - offset, frame.upperBound - offset)
    guard start >= 0, end <= bytes.count else { return nil }
    let body: ArraySlice<UInt8> = bytes[start + headBytes..<end]
    let length: Int = bytes[start..<start + headBytes].reduce(0) { $0 << 8 | Int($1) }
    guard length == body.count else { return nil }
    return unsafe body.withUnsafeBytes { unsafe MessageMemory.newMessage(copying: $0) }
  }
}
