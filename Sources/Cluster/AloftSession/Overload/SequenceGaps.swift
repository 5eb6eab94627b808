/// The writers of which an owner has dropped a write from its queue. A session applies a pipelined
/// write only directly after its predecessor, so those behind would pass through the log in vain.
struct SequenceGaps {
  private struct Writer: Hashable {
    let id: SessionID
    let writer: UInt64
  }

  private var broken: Set<Writer> = []

  mutating func insert(_ sequence: WriteSequence, of id: SessionID) {
    if sequence.isSet { broken.insert(Writer(id: id, writer: sequence.writer)) }
  }

  /// Whether the next write of the queue follows one that was dropped. Its writer begins again
  /// with one that isn't pipelined.
  mutating func precede(_ sequence: WriteSequence, of id: SessionID) -> Bool {
    guard !broken.isEmpty, sequence.isSet else { return false }
    let writer = Writer(id: id, writer: sequence.writer)
    if sequence.unanswered == 0 { broken.remove(writer) }
    return broken.contains(writer)
  }
}
