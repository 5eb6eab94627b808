import AloftMembership
import AloftSession

/// The random ID of a stored message, timer or result. The IDs of all that its handler sends and
/// performs derive from it, so a handler that runs again after a restore repeats those IDs.
///
/// Providers keep the derived IDs as idempotency keys, so no derivation may ever change.
struct CauseID: Hashable, Sendable {
  /// Stands in for the random ID that a message gets when it enters its outbox.
  static let unassigned: CauseID = .init(words: (0, 0))
  static var byteCount: Int { 16 }
  /// The bit in a body's length which says that an ID stands before the body.
  private static var presenceBit: UInt32 { 1 << 30 }

  private let high: UInt64
  private let low: UInt64

  init(words: (UInt64, UInt64)) { (high, low) = words }

  /// The ID of an effect's result. An effect that is given up and later succeeds under the same ID
  /// has two results, and what follows from the second must not count as a repetition.
  init(resultOf effect: OutgoingMessage, hasSucceeded: Bool) {
    self = Self.unassigned.derived(hasSucceeded ? "result" : "failure", [effect.id])
  }

  /// The ID of a message that was stored without one. After a restore a new message may get the
  /// number of a lost one, but not its time.
  init(at position: EntityOutbox.Position, of sender: EntityName) {
    self = CauseID(words: (position.number, position.dueMs)).derived("position", of: sender)
  }

  /// The ID of an effect to which the program has given a key.
  init(key: String, caseName: String, of entity: EntityName?) {
    self = Self.unassigned.derived("key", [caseName, key], of: entity)
  }

  /// The 32 hexadecimal digits of an effect's ID.
  var text: String { [high, low].map { String($0 | 1 << 63, radix: 16) }.joined() }

  /// An ID that depends on this one and on all arguments.
  func derived(
    _ purpose: String, _ texts: [String?] = [], of entity: EntityName? = nil, position: UInt32 = 0
  ) -> CauseID {
    let bytes: [UInt8] = ByteWriter.array(capacity: 128) { writer in
      writer.put(position)
      writer.put(counted: entity?.bytes)
      for text in [purpose] + texts { writer.put(counted: text.map { Array($0.utf8) }) }
    }
    // Each half hashes these bytes with its own number at their end.
    let hash = SipHash(key: (high, low))
    return CauseID(words: (hash.short(bytes + [0]), hash.short(bytes + [1])))
  }

  /// Writes a message's body. Releases before format version 9 refuse one that has an ID.
  ///
  ///     [ length 4 ] [ ID 16, if the length has the presence bit ] [ body ]
  static func write(_ cause: CauseID?, _ body: [UInt8], to writer: inout ByteWriter) {
    guard let cause else { return writer.put(counted: body) }
    writer.put(UInt32(body.count) | presenceBit)
    writer.put(cause.high)
    writer.put(cause.low)
    writer.put(raw: body)
  }

  /// Reads what `write` has written; nil for the length that stands for no body.
  static func read(
    _ reader: inout ByteReader
  ) throws(MalformedBytes) -> (cause: CauseID?, body: [UInt8])? {
    let length: UInt32 = try reader.word()
    if length == .max { return nil }
    var cause: CauseID?
    if length & presenceBit != 0 { cause = try CauseID(words: (reader.long(), reader.long())) }
    return (cause, try reader.array(Int(length & ~presenceBit)))
  }
}

/// Derives the IDs for one run of a handler.
///
/// A position counts only among equal messages or effects. So a handler that leaves out one kind
/// of output after a restore still gives the others their former IDs.
struct CauseLineage: Sendable {
  private let cause: CauseID
  /// The number of earlier outputs, by the ID of the first of their kind.
  private var counts: [CauseID: UInt32] = [:]

  init(_ cause: CauseID) { self.cause = cause }

  /// The ID of the next message or effect that `entity` puts into its outbox.
  mutating func next(for sent: OutgoingMessage, of entity: EntityName?) -> CauseID {
    let first: CauseID =
      sent.role == .effect
      ? cause.derived("effect", [sent.labels?.type, sent.labels?.caseName], of: entity)
      : cause.derived("message", [sent.id], of: sent.receiver)
    let position: UInt32 = counts[first] ?? 0
    counts[first] = position + 1
    return position == 0 ? first : first.derived("next", position: position)
  }
}
