import AloftMembership

/// The keys of an entity's latest calls, with their replies.
struct EntityReceipts {
  /// Says that a call with this key has run. It is stored by the same write as the call's changes.
  ///
  ///     [ key 8 ] [ time 8 ] [ fingerprint 4, if the time's highest bit is set ] [ reply ]
  struct Receipt: Hashable {
    let key: UInt64
    let atMs: UInt64
    /// Nil if the call has only flushed so far, or there is no room for its reply.
    var reply: [UInt8]?
    /// That of the call's message; 0 below format version 8.
    var fingerprint: UInt32 = 0
  }

  /// As long as a session keeps its callers' keys.
  static var keptMs: UInt64 { 120_000 }
  static var countMax: Int { 256 }
  private static var hasFingerprint: UInt64 { 1 << 63 }
  private static var replyBytesMax: Int { 64 << 10 }
  private static var allRepliesBytesMax: Int { 256 << 10 }

  /// Oldest first.
  var all: [Receipt] = []
  /// The time of the newest receipt that was forgotten before it was old, below format 7.
  var forgottenMs: UInt64 = 0
  /// The keys that the next write has to give to the session, because they have no room here.
  var droppedKeys: [UInt64] = []
  /// How many were added since it was read.
  private var addedCount: Int = 0

  var byteCount: Int {
    all.reduce(0) { $0 + ($1.fingerprint == 0 ? 20 : 24) + ($1.reply?.count ?? 0) }
  }

  mutating func add(key: UInt64, fingerprint: UInt32, reply: [UInt8]?, nowMs: UInt64) {
    let kept: [UInt8]? = reply.flatMap { $0.count <= Self.replyBytesMax ? $0 : nil }
    append(Receipt(key: key, atMs: nowMs, reply: kept, fingerprint: fingerprint))
    addedCount += 1
  }

  /// A call's end replaces the receipt of its flush.
  private mutating func append(_ receipt: Receipt) {
    if all.last?.key == receipt.key { all.removeLast() }
    all.append(receipt)
  }

  /// Drops the old ones, and what exceeds the limits.
  mutating func trim(nowMs: UInt64) {
    if all.isEmpty { return }
    all.removeFirst(all.prefix { $0.atMs + Self.keptMs <= nowMs }.count)
    droppedKeys += all.dropLast(Self.countMax).map(\.key)
    all.removeFirst(max(0, all.count - Self.countMax))
    var bytes: Int = all.reduce(0) { $0 + ($1.reply?.count ?? 0) }
    for index in all.indices where bytes > Self.allRepliesBytesMax {
      bytes -= all[index].reply.take()?.count ?? 0
    }
  }

  // MARK: In a journal

  func writeChanges(since former: EntityReceipts?, to writer: inout ByteWriter) {
    writer.put(forgottenMs)
    writer.put(UInt16(all.count))
    writer.put(UInt16(all.prefix { $0.reply == nil }.count))
    Self.write(all.suffix(former.map { addedCount - $0.addedCount } ?? all.count), to: &writer)
  }

  mutating func readChanges(_ reader: inout ByteReader) throws(MalformedBytes) {
    forgottenMs = try reader.long()
    let (count, withoutReply): (Int, Int) = try (Int(reader.short()), Int(reader.short()))
    for _ in 0..<(try reader.short()) { append(try Self.read(&reader)) }
    guard withoutReply <= count, count <= all.count else { throw MalformedBytes() }
    all.removeFirst(all.count - count)
    for index in 0..<withoutReply { all[index].reply = nil }
  }

  static func write(_ receipts: ArraySlice<Receipt>, to writer: inout ByteWriter) {
    writer.put(UInt16(receipts.count))
    for receipt in receipts {
      writer.put(receipt.key)
      writer.put(receipt.atMs | (receipt.fingerprint == 0 ? 0 : hasFingerprint))
      if receipt.fingerprint != 0 { writer.put(receipt.fingerprint) }
      writer.put(counted: receipt.reply)
    }
  }

  static func read(_ reader: inout ByteReader) throws(MalformedBytes) -> Receipt {
    var receipt: Receipt = try readHead(&reader)
    receipt.reply = try reader.counted()
    return receipt
  }

  /// Reads all but the reply.
  static func readHead(_ reader: inout ByteReader) throws(MalformedBytes) -> Receipt {
    let (key, time): (UInt64, UInt64) = try (reader.long(), reader.long())
    let fingerprint: UInt32 = time & hasFingerprint == 0 ? 0 : try reader.word()
    return Receipt(key: key, atMs: time & ~hasFingerprint, fingerprint: fingerprint)
  }
}

extension ByteWriter {
  /// Behind a length of four bytes, which is the greatest one for nil.
  mutating func put(counted bytes: [UInt8]?) {
    put(bytes.map { UInt32($0.count) } ?? UInt32.max)
    if let bytes { put(raw: bytes) }
  }
}

extension ByteReader {
  mutating func counted() throws(MalformedBytes) -> [UInt8]? {
    let length: UInt32 = try word()
    return length == .max ? nil : try array(Int(length))
  }
}
