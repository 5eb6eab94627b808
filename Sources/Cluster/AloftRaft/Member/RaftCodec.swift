internal import AloftMembership

/// Messages between members as bytes. Received bytes are checked against their own lengths before
/// memory is allocated, and against everything that the core assumes.
package enum RaftCodec {
  /// The first byte.
  package static let mark: UInt8 = 0xA1
  /// That of a node whose log hasn't been converted.
  package static let libraftMark: UInt8 = 1

  private enum Kind: UInt8 {
    case ask = 1, trial, forced, vote, trialVote, append, has, lacks, leadNow, piece, took, missed,
      hasSome
  }

  private static let greatest: UInt64 = 1 << 55
  /// The place of `confirmed` in an `append`: behind mark, kind, term and three numbers.
  static let confirmedOffset: Int = 2 + 4 * 8

  package static func encode(_ message: RaftMessage, term: UInt64) -> [UInt8] {
    var out: [UInt8] = []
    func begin(_ kind: Kind, _ numbers: UInt64..., bytes: Int = 0) {
      out.reserveCapacity(10 + 8 * numbers.count + bytes)
      out.append(mark)
      out.append(kind.rawValue)
      out.put(term)
      for number in numbers { out.put(number) }
    }
    switch message {
    case .ask(let last, let lastTerm, let isTrial, let isForced):
      begin(isTrial ? .trial : isForced ? .forced : .ask, last, lastTerm)
    case .vote(let isGranted, let isTrial): begin(isTrial ? .trialVote : .vote, isGranted ? 1 : 0)
    case .append(let previous, let previousTerm, let entries, let committed, let confirmed):
      let bytes = entries.reduce(0) { $0 + $1.bytes.count + 13 }
      begin(.append, previous, previousTerm, committed, confirmed, bytes: bytes)
      for entry in entries {
        out.put(entry.term)
        out.append(entry.kind.rawValue)
        out.put(UInt32(entry.bytes.count))
        out.append(contentsOf: entry.bytes)
      }
    case .has(let stored, let matched, let isArriving):
      begin(isArriving ? .hasSome : .has, stored, matched)
    case .lacks(let previous, let hint): begin(.lacks, previous, hint)
    case .leadNow: begin(.leadNow)
    case .piece(let piece):
      begin(.piece, piece.number, UInt64(piece.sum), bytes: piece.bytes.count + 600)
      out.append(contentsOf: piece.head.packed)
      out.append(contentsOf: piece.bytes)
    case .took(let index, let pieces): begin(.took, index, pieces)
    case .missed(let index, let piece): begin(.missed, index, piece)
    }
    return out
  }

  /// Nil for malformed bytes.
  package static func decode(_ bytes: [UInt8]) -> (message: RaftMessage, term: UInt64)? {
    try? ByteReader.read(bytes) { reader throws(MalformedBytes) in
      guard try reader.byte() == mark, let kind = Kind(rawValue: try reader.byte()),
        let term = try? reader.long(), term > 0, term < greatest,
        let message = message(kind, &reader, term), reader.remaining == 0
      else { throw MalformedBytes() }
      return (message: message, term: term)
    }
  }

  private static func message(
    _ kind: Kind, _ reader: inout ByteReader, _ term: UInt64
  ) -> RaftMessage? {
    func number() -> UInt64? {
      (try? reader.long()).flatMap { $0 < greatest ? $0 : nil }
    }
    switch kind {
    case .leadNow: return .leadNow
    case .vote, .trialVote:
      guard let isGranted = number(), isGranted < 2 else { return nil }
      return .vote(isGranted: isGranted == 1, isTrial: kind == .trialVote)
    case .piece: return piece(&reader, term)
    case .append: return append(&reader, term)
    default: break
    }
    guard let first = number(), let second = number() else { return nil }
    switch kind {
    case .ask, .trial, .forced:
      guard second <= term else { return nil }
      return .ask(
        last: first, lastTerm: second, isTrial: kind == .trial, isForced: kind == .forced)
    case .has, .hasSome:
      guard first <= second else { return nil }
      return .has(stored: first, matched: second, isArriving: kind == .hasSome)
    case .lacks: return .lacks(previous: first, hint: second)
    case .missed: return .missed(index: first, piece: second)
    default: return .took(index: first, pieces: second)
    }
  }

  private static func append(_ reader: inout ByteReader, _ term: UInt64) -> RaftMessage? {
    guard let previous = try? reader.long(), let previousTerm = try? reader.long(),
      let committed = try? reader.long(), let confirmed = try? reader.long(),
      max(previous, committed, confirmed) < greatest, previousTerm <= term
    else { return nil }
    var entries: [LogEntry] = []
    var least = max(previousTerm, 1)
    while reader.remaining > 0 {
      guard let entryTerm = try? reader.long(), entryTerm >= least, entryTerm <= term,
        let kind = (try? reader.byte()).flatMap(LogEntry.Kind.init),
        let length = try? reader.word(), let bytes = try? reader.array(Int(length)),
        kind != .members || LogMembers(bytes: bytes) != nil
      else { return nil }
      entries.append(LogEntry(term: entryTerm, kind: kind, bytes: bytes))
      least = entryTerm
    }
    return .append(
      previous: previous, previousTerm: previousTerm, entries: entries, committed: committed,
      confirmed: confirmed)
  }

  private static func piece(_ reader: inout ByteReader, _ term: UInt64) -> RaftMessage? {
    guard let number = try? reader.long(), let sum = try? reader.long(),
      let head = SnapshotHead(&reader), number < max(head.pieces, 1), sum <= UInt32.max,
      head.term <= term,
      let bytes = try? reader.array(head.pieces == 0 ? 0 : head.bytes(ofPiece: number))
    else { return nil }
    return .piece(
      SnapshotPiece(
        head: head, number: number, sum: UInt32(truncatingIfNeeded: sum), bytes: bytes))
  }
}
