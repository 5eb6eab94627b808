/// The writes that an owner has dropped from its queue. A session applies a pipelined write only
/// directly after its predecessor, so those behind them would pass through the log in vain.
struct SequenceGaps {
  private struct Write: Hashable {
    let id: SessionID
    let writer: UInt64
    let number: UInt64
  }

  private var dropped: Set<Write> = []

  mutating func insert(_ head: OperationHead) {
    guard head.sequence.isSet else { return }
    dropped.insert(Write(id: head.id, writer: head.sequence.writer, number: head.sequence.number))
  }

  /// Whether the write has to follow one that was dropped.
  func precede(_ head: OperationHead) -> Bool {
    let sequence: WriteSequence = head.sequence
    guard sequence.unanswered != 0 else { return false }
    let predecessor = Write(id: head.id, writer: sequence.writer, number: sequence.number &- 1)
    return dropped.contains(predecessor)
  }
}
