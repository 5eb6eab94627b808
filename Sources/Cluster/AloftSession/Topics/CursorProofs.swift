package import AloftMembership

/// The proofs of a topic's cursors with consecutive numbers.
package struct CursorProofs: Hashable, Sendable {
  /// The cursors whose proofs a query wants beside that of the latest one.
  package struct Selection: Hashable, Sendable {
    /// As in a ``PublicationReceipt``.
    private static let numberMax: UInt64 = 1 << 48 - 1

    /// No further cursor.
    package static let latest: Self = .init(numbers: [])

    /// The first number in 48 bits. Above it the count of further ones, whose maximum means all.
    package let rawValue: UInt64

    /// Nil for 0, which selects nothing.
    package init?(rawValue: UInt64) {
      guard rawValue != 0 else { return nil }
      self.rawValue = rawValue
    }

    /// At least the cursors with these numbers, which may be any.
    package init(numbers: [UInt64]) {
      let possible: [UInt64] = numbers.filter { 1...Self.numberMax ~= $0 }
      let first: UInt64 = possible.min() ?? Self.numberMax
      rawValue = UInt64(UInt16(clamping: (possible.max() ?? first) - first)) << 48 | first
    }

    /// The selected numbers.
    package var numbers: Range<UInt64> {
      let first: UInt64 = rawValue & Self.numberMax
      let further: UInt64 = rawValue >> 48
      return first..<(further == UInt16.max ? .max : first + further + 1)
    }
  }

  private var first: UInt64 = 0
  private var rawValues: [UInt32] = []

  /// No proofs.
  package init() {}

  /// Those of these numbers that a reader can resume from. There are none unless it is a topic.
  package init(_ wanted: Range<UInt64>, of ref: SessionRef, in store: SessionStore) {
    guard let history: EventHistory = store.histories[ref.number], history.topic != nil else {
      return
    }
    let topic: SessionSummary = store.summary(ref)
    let numbers: Range<UInt64> = wanted.clamped(to: topic.firstEvent - 1..<topic.nextEvent)
    first = numbers.lowerBound
    rawValues = history.keys.proofs(of: numbers, firstEvent: topic.firstEvent).map {
      $0?.rawValue ?? 0
    }
  }

  /// Reads the rest of a message, which may be empty.
  package init(_ reader: inout ByteReader) {
    first = (try? reader.long()) ?? 0
    while let rawValue: UInt32 = try? reader.word() { rawValues.append(rawValue) }
  }

  /// Whether it covers no cursor.
  package var isEmpty: Bool { rawValues.isEmpty }

  /// Nil if the proof of the cursor with this number isn't known.
  package subscript(number: UInt64) -> CursorProof? {
    guard number >= first, number - first < rawValues.count else { return nil }
    return CursorProof(rawValue: rawValues[Int(number - first)])
  }

  /// Writes the end of a message.
  package func write(to writer: inout ByteWriter) {
    guard !isEmpty else { return }
    writer.put(first)
    for rawValue in rawValues { writer.put(rawValue) }
  }
}
