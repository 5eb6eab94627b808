/// A place in a topic, behind an event. Its text can be given to a client, and is valid at all
/// nodes.
///
/// A cursor that a topic has returned also names its event, and so does its text. It gives a gap if
/// a restore has lost that event. Two cursors are equal if their epochs and numbers are.
public struct TopicCursor: Hashable, Sendable, LosslessStringConvertible {
  /// Tells the topic from all others, also from an earlier one of the same name. Never 0.
  public let epoch: UInt64
  /// The number of the event before this place. A topic's events have consecutive numbers.
  public let number: UInt64
  package private(set) var proof: CursorProof?

  /// The text of a greater number has no room for a proof.
  private static let provenNumberMax: UInt64 = 9_999_999_999_999

  /// The cursor with these parts. It doesn't name its event, so store a cursor's text instead.
  public init(epoch: UInt64, number: UInt64) {
    self.epoch = epoch
    self.number = number
  }

  package init(epoch: UInt64, number: UInt64, proof: CursorProof?) {
    self.init(epoch: epoch, number: number)
    if number <= Self.provenNumberMax { self.proof = proof }
  }

  /// The cursor with this text; nil for any other text.
  public init?(_ description: String) {
    let parts: [Substring] = description.split(separator: "-", omittingEmptySubsequences: false)
    let proof: CursorProof? = parts.count == 3 ? CursorProof(String(parts[2])) : nil
    guard parts.count == 2 || proof != nil, let epoch = UInt64(parts[0], radix: 16),
      let number = UInt64(parts[1])
    else { return nil }
    self.init(epoch: epoch, number: number, proof: proof)
  }

  /// Up to 37 characters, none of which needs escaping in a URL.
  public var description: String { "\(String(epoch, radix: 16))-\(textAfterEpoch)" }

  package var textAfterEpoch: String { proof.map { "\(number)-\($0)" } ?? String(number) }

  /// Whether both have the same epoch and number.
  public static func == (one: TopicCursor, other: TopicCursor) -> Bool {
    one.epoch == other.epoch && one.number == other.number
  }

  /// Hashes the epoch and the number.
  public func hash(into hasher: inout Hasher) {
    hasher.combine(epoch)
    hasher.combine(number)
  }

  /// The epoch of a topic. Its session keeps the version with which it was created, and a restored
  /// cluster has another ID.
  package static func epoch(of id: SessionID, version: UInt64, cluster: UInt64) -> UInt64 {
    let bytes: [UInt8] = (0..<8).map { UInt8(truncatingIfNeeded: version >> (8 * $0)) }
    return SipHash(key: (id.high ^ cluster, id.low)).short(bytes) | 1
  }
}

/// Where a reader without a cursor begins.
public enum TopicStart: Hashable, Sendable {
  /// With the oldest event of the history.
  case oldest
  /// With the next event that is published.
  case latest
}

/// The history of a topic, as its owner had it at one moment.
package struct TopicBounds: Hashable, Sendable {
  package let epoch: UInt64
  package let events: Range<UInt64>
  /// The place behind the last event.
  package let latest: TopicCursor
  /// Of the cursors that the owner was asked about.
  private let proofs: CursorProofs

  package init(
    epoch: UInt64, events: Range<UInt64>, latestProof: CursorProof?, proofs: CursorProofs
  ) {
    self.epoch = epoch
    self.events = events
    self.proofs = proofs
    latest = TopicCursor(epoch: epoch, number: events.upperBound - 1, proof: latestProof)
  }

  /// The place behind this event, with its proof if that is known.
  private func cursor(behind number: UInt64) -> TopicCursor {
    number == latest.number ? latest : .init(epoch: epoch, number: number, proof: proofs[number])
  }

  /// Whether the history has another event in the place of the cursor's.
  package func contradicts(_ given: TopicCursor) -> Bool {
    guard let claimed = given.proof, let own = cursor(behind: given.number).proof else {
      return false
    }
    return claimed != own
  }

  /// Whether a reader with this cursor, or without any, begins with a gap.
  package func hasGap(after given: TopicCursor?) -> Bool {
    guard let given else { return false }
    let isInHistory: Bool = events.lowerBound - 1..<events.upperBound ~= given.number
    return given.epoch != epoch || !isInHistory || contradicts(given)
  }

  /// Where a reader begins.
  package func resolve(_ given: TopicCursor?, else start: TopicStart) -> TopicCursor {
    let oldest: TopicCursor = cursor(behind: events.lowerBound - 1)
    guard let given else { return start == .oldest ? oldest : latest }
    return hasGap(after: given) ? oldest : cursor(behind: given.number)
  }
}
