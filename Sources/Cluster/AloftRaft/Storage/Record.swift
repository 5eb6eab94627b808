package import AloftMembership

/// A member's term and vote: on its disk before it sends any message that depends on them.
package struct Pledge: Hashable, Sendable {
  package var term: UInt64 = 0
  package var vote = NodeID(rawValue: 0)
  /// It began without a log, and may have had one: see ``RaftCore/arrival``.
  package var isArriving = true

  package init() {}

  fileprivate init(term: UInt64, word: UInt64) {
    (self.term, vote) = (term, NodeID(rawValue: UInt8(truncatingIfNeeded: word)))
    isArriving = word & 0x100 != 0
  }

  /// Everything except the term.
  fileprivate var word: UInt64 { UInt64(vote.rawValue) | (isArriving ? 0x100 : 0) }
}

/// The records of a log's file. A record has 32 bytes and those of its entry: the checksum of
/// everything that follows it, the length, the batch, an index, a term and the kind.
package enum Record: Hashable, Sendable {
  /// The first record of each file: the state that results from the earlier files.
  case start(file: UInt64, last: UInt64, lastTerm: UInt64, Pledge)
  case entry(UInt64, LogEntry)
  case save(Pledge)
  /// The entries from this one on are removed from the log.
  case cut(from: UInt64, previousTerm: UInt64)
  /// The log continues behind a snapshot.
  case reset(UInt64, term: UInt64)
  /// The end of a batch, which counts only with this record.
  case end

  static let headBytes = 32
  /// The form of the files. Later forms have other kinds of records, which older versions refuse.
  static let form: UInt32 = 1

  private enum Kind: UInt8 { case start = 16, save, cut, reset, end }

  private var fields: (kind: UInt8, index: UInt64, term: UInt64, bytes: [UInt8]) {
    switch self {
    case .start(let file, let last, let lastTerm, let pledge):
      var bytes: [UInt8] = []
      bytes.put(Self.form)
      bytes.put(UInt32(pledge.word))
      for number in [file, lastTerm] { bytes.put(number) }
      return (Kind.start.rawValue, last, pledge.term, bytes)
    case .entry(let index, let entry): return (entry.kind.rawValue, index, entry.term, entry.bytes)
    case .save(let pledge): return (Kind.save.rawValue, pledge.word, pledge.term, [])
    case .cut(let from, let term): return (Kind.cut.rawValue, from, term, [])
    case .reset(let index, let term): return (Kind.reset.rawValue, index, term, [])
    case .end: return (Kind.end.rawValue, 0, 0, [])
    }
  }

  package func write(to out: inout [UInt8], batch: UInt64) {
    let (kind, index, term, bytes) = fields
    let start = out.count
    out.put(UInt32(0))
    out.put(UInt32(bytes.count))
    out.put(batch)
    out.put(index)
    out.put(term << 8 | UInt64(kind))
    out.append(contentsOf: bytes)
    out.put(Checksum.of(out, from: start + 4), at: start)
  }

  /// The record at a place of a file, with its batch and its end. Nil if there is no complete one.
  package static func read(
    _ file: [UInt8], at start: Int
  ) throws(StorageDamage) -> (record: Record, batch: UInt64, end: Int)? {
    guard let length = file.number(UInt32.self, at: start + 4),
      start + headBytes + Int(length) <= file.count,
      let batch = file.number(UInt64.self, at: start + 8), batch > 0,
      let index = file.number(UInt64.self, at: start + 16),
      let word = file.number(UInt64.self, at: start + 24)
    else { return nil }
    let end = start + headBytes + Int(length)
    guard file.number(UInt32.self, at: start) == Checksum.of(file, from: start + 4, to: end) else {
      return nil
    }
    let bytes = Array(file[start + headBytes..<end])
    guard let record = Record(kind: UInt8(truncatingIfNeeded: word), index, word >> 8, bytes) else {
      throw StorageDamage(
        "The log's files were written by a newer version, which has records that this one doesn't "
          + "know. Start the newer version.")
    }
    guard max(index, batch) < 1 << 63 else {
      throw .lost("A record of the log has the impossible number \(max(index, batch)).")
    }
    return (record, batch, end)
  }

  private init?(kind: UInt8, _ index: UInt64, _ term: UInt64, _ bytes: [UInt8]) {
    if let kind = LogEntry.Kind(rawValue: kind) {
      self = .entry(index, LogEntry(term: term, kind: kind, bytes: bytes))
      return
    }
    switch Kind(rawValue: kind) {
    case .start:
      guard bytes.number(UInt32.self, at: 0) == Self.form,
        let word = bytes.number(UInt32.self, at: 4), let file = bytes.number(UInt64.self, at: 8),
        let lastTerm = bytes.number(UInt64.self, at: 16)
      else { return nil }
      self = .start(
        file: file, last: index, lastTerm: lastTerm, Pledge(term: term, word: UInt64(word)))
    case .save: self = .save(Pledge(term: term, word: index))
    case .cut: self = .cut(from: index, previousTerm: term)
    case .reset: self = .reset(index, term: term)
    case .end: self = .end
    case nil: return nil
    }
  }
}
