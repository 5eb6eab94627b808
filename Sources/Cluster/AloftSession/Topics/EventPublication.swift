internal import AloftMembership

/// Events that are stored together, and once for their key.
///
/// The body of `publishAll` is a series of these: the key in 8 bytes, the number of events in 2,
/// their size in 4, and the events, each preceded by its length in 4. In `writeTopic`, each is
/// followed by its fingerprint in 4 bytes, a byte of traits, and the fields that those announce.
package struct EventPublication: Sendable {
  package let key: UInt64
  package let events: [[UInt8]]
  /// A ``KeyFingerprint`` if the key is a caller's; otherwise 0.
  package var fingerprint: UInt32 = 0
  /// Whether an earlier publication with the key must have had the same contents, even if its
  /// fingerprint is from below format version 8.
  package var isStrict: Bool = false
  package var change: TopicChange?
  package var condition: TopicCondition?

  package init(key: UInt64, events: [[UInt8]]) {
    precondition((1...Int(UInt16.max)).contains(events.count), "the number of events")
    self.key = key
    self.events = events
  }

  /// Its size in the body of `publishAll`.
  package var byteCount: Int { 14 + eventBytes }

  private var eventBytes: Int { events.reduce(0) { $0 + 4 + $1.count } }

  /// The body of `publishAll`, which has only keys and events.
  package static func body(_ publications: [EventPublication]) -> [UInt8] {
    var writer = ByteWriter()
    for publication in publications { publication.writeEvents(to: &writer) }
    return writer.take()
  }

  /// The operation that stores all parts of them in a topic.
  package static func topicWrite(_ publications: [EventPublication]) -> SessionOperation {
    var writer = ByteWriter()
    for publication in publications {
      publication.writeEvents(to: &writer)
      publication.writeRest(to: &writer)
    }
    return .encoded(.writeTopic, writer.take())
  }

  private func writeEvents(to writer: inout ByteWriter) {
    writer.put(key)
    writer.put(UInt16(events.count))
    writer.put(UInt32(eventBytes))
    for event in events {
      writer.put(UInt32(event.count))
      writer.put(raw: event)
    }
  }

  private func writeRest(to writer: inout ByteWriter) {
    var traits: UInt8 = isStrict ? PublicationTraits.strict : 0
    if condition != nil { traits |= PublicationTraits.condition }
    if let change { traits |= change.isPatch ? PublicationTraits.patch : PublicationTraits.state }
    writer.put(fingerprint)
    writer.put(traits)
    if let condition {
      writer.put(condition.salt)
      writer.put(condition.cursor.epoch)
      writer.put(condition.cursor.number)
    }
    guard let change else { return }
    writer.put(UInt32(change.bytes.count))
    writer.put(raw: change.bytes)
  }
}

private enum PublicationTraits {
  static let strict: UInt8 = 1
  static let condition: UInt8 = 2
  static let state: UInt8 = 4
  static let patch: UInt8 = 8
  static let all: UInt8 = 15
}

/// A publication in a body, without a copy.
@safe
struct PublicationView {
  let key: UInt64
  let count: Int
  private let packed: UnsafeRawBufferPointer
  private(set) var fingerprint: UInt32 = 0
  private(set) var condition: TopicCondition?
  /// The new state, or the patch.
  private(set) var change: UnsafeRawBufferPointer?
  private var traits: UInt8 = 0

  /// Bytes of the events, without their lengths.
  var byteCount: Int { unsafe packed.count - 4 * count }
  var isStrict: Bool { traits & PublicationTraits.strict != 0 }
  var isPatch: Bool { traits & PublicationTraits.patch != 0 }

  /// Nil for a body that is empty or malformed.
  static func all(
    in body: UnsafeRawBufferPointer, of kind: SessionOperationKind
  ) -> [PublicationView]? {
    var reader = unsafe ByteReader(body)
    var all: [PublicationView] = []
    repeat {
      guard all.count < Int(UInt16.max), var next = try? PublicationView(&reader),
        kind != .writeTopic || (try? next.readRest(&reader)) != nil
      else { return nil }
      all.append(next)
    } while reader.remaining > 0
    return all
  }

  private init(_ reader: inout ByteReader) throws(MalformedBytes) {
    key = try reader.long()
    count = Int(try reader.short())
    let size = Int(try reader.word())
    unsafe packed = try reader.raw(size)
    guard count > 0 else { throw MalformedBytes() }
    var events = unsafe ByteReader(packed)
    for _ in 0..<count { try events.skip(Int(try events.word())) }
    try events.end()
  }

  private mutating func readRest(_ reader: inout ByteReader) throws(MalformedBytes) {
    fingerprint = try reader.word()
    traits = try reader.byte()
    guard traits & ~PublicationTraits.all == 0 else { throw MalformedBytes() }
    if traits & PublicationTraits.condition != 0 {
      condition = try TopicCondition(
        salt: reader.long(), TopicCursor(epoch: reader.long(), number: reader.long()))
    }
    guard traits & (PublicationTraits.state | PublicationTraits.patch) != 0 else { return }
    let length = Int(try reader.word())
    unsafe change = try reader.raw(length)
  }

  func forEachEvent(_ body: (UnsafeRawBufferPointer) -> Void) {
    var reader = unsafe ByteReader(packed)
    while let length = try? reader.word(), let event = try? unsafe reader.raw(Int(length)) {
      unsafe body(event)
    }
  }
}

/// The result of `publishAll`, which an outcome holds as one number.
///
/// One number can only describe consecutive events. So the operation handles the leading
/// publications that are all new, or were all stored in a row before. The rest is sent again.
package struct PublicationReceipt: Hashable, Sendable {
  /// The number of publications that were handled.
  package var count: Int
  /// The number of their last event. 48 bits last for nine years at a million a second.
  package var lastEvent: UInt64

  package init(count: Int, lastEvent: UInt64) {
    self.count = count
    self.lastEvent = lastEvent
  }
}
