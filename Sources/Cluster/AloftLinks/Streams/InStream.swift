import AloftQueue

/// The receiving side of a stream.
@safe
package struct InStream {
  /// The expected number of the next message.
  var expected: UInt64 = 1
  /// Bytes of records since the link was established: those that were consumed, and those that were
  /// reported to the peer.
  var consumed: UInt64 = 0
  var granted: UInt64 = 0
  /// All bytes that have arrived since then.
  package var received: UInt64 = 0
  /// The large message that is being received, and the number of its bytes so far.
  var assembly: MessageBlock?
  var filled: UInt32 = 0
  var type = RecordType.message
  var kind: UInt8 = 0
  /// It is in the list of streams whose credit or acknowledgement has to be sent.
  var isDue = false
  /// Messages have arrived since the last acknowledgement.
  var owesAcknowledgement = false
  /// A message has arrived on this link. The first one may show that some were lost with the
  /// previous link.
  var hasBegun = false
  /// The client reports when it has finished with bytes.
  var isHeld = false
  /// The number of the last messages that the client hasn't taken (`WithheldMessages`).
  var withheld: UInt32 = 0

  /// The number of the first message that isn't acknowledged.
  var acknowledgement: UInt64 { expected &- UInt64(withheld) }

  package init() {}

  /// A new link was established.
  package mutating func begin() {
    consumed = 0
    granted = 0
    received = 0
    filled = 0
    isDue = false
    owesAcknowledgement = false
    hasBegun = false
    if let assembly { MessageBlock.release(assembly) }
    assembly = nil
  }

  package enum Verdict { case next, duplicate, gap(lost: UInt64), fault }

  /// Checks a message's number. Within a link, numbers are consecutive, like the bytes. At its
  /// beginning some may be missing, but none of an acknowledged stream.
  @inline(__always)
  package mutating func judge(_ sequence: UInt64, isAcknowledged: Bool) -> Verdict {
    if sequence == expected {
      expected &+= 1
      hasBegun = true
      return .next
    }
    return judgeOddity(sequence, isAcknowledged: isAcknowledged)
  }

  private mutating func judgeOddity(_ sequence: UInt64, isAcknowledged: Bool) -> Verdict {
    if sequence < expected {
      hasBegun = true
      return .duplicate
    }
    if hasBegun || isAcknowledged { return .fault }
    let lost = sequence - expected
    expected = sequence + 1
    hasBegun = true
    return .gap(lost: lost)
  }
}
