import AloftAtomics
import AloftEngine
import AloftMembership

/// What a step has put into its entity's outbox.
package struct OutgoingMessage: Sendable {
  /// The numbers are stored.
  package enum Role: UInt8, Sendable {
    case message
    /// For the topic whose name stands for the receiver. Each has its length in front.
    case events
    /// It has no receiver, and becomes a message to its own entity when it has a result.
    case effect
    /// Removes the timer with its ID, and isn't stored itself.
    case cancellation
  }

  /// The first one of a fetch has to fit into its answer, whatever that has room for.
  package static var bytesMax: Int { 64 << 10 }
  /// Of an event, of the events that are published together, and of an effect.
  package static var partBytesMax: Int { 32 << 10 }
  private static var idBytesMax: Int { 200 }
  private static var errorBytesMax: Int { 400 }
  private static var labelsBit: UInt8 { 0x80 }
  private static let nobody: EntityName = .init(bytes: [])

  package private(set) var role: Role = .message
  package let receiver: EntityName
  package var body: [UInt8]
  package var delayMs: UInt64 = 0
  /// A timer's, which the program has chosen, or an effect's.
  package var id: String?
  /// Set for an effect.
  var progress: EffectProgress?
  /// Why its last attempt has failed. Only that of an effect or a result is stored.
  private(set) var error: String?
  /// Set for a message from format version 9 on.
  var cause: CauseID?
  /// Set for a typed entity's effect and its result from format version 9 on.
  package internal(set) var labels: EffectLabels?

  private init(_ role: Role, to receiver: EntityName, _ body: [UInt8]) {
    (self.role, self.receiver, self.body) = (role, receiver, body)
  }

  package init(
    to receiver: EntityName, _ body: [UInt8], delayMs: UInt64, id: String? = nil
  ) throws(EntityError) {
    try Self.check(body, "a message that is sent", max: Self.bytesMax)
    if let id { try EntityName.check(id, "a timer's ID", max: Self.idBytesMax) }
    self.init(.message, to: receiver, body)
    // Thousands of years are as good as more, and their sum with the time doesn't overflow.
    (self.delayMs, self.id) = (min(delayMs, 1 << 48), id)
  }

  package init(
    to receiver: EntityName, _ body: [UInt8], after: Duration, id: String? = nil
  ) throws(EntityError) {
    try self.init(to: receiver, body, delayMs: UInt64(max(0, after.milliseconds)), id: id)
  }

  package init(cancelling id: String) {
    self.init(.cancellation, to: Self.nobody, [])
    self.id = id
  }

  package init(event: [UInt8], topic: String) throws(EntityError) {
    try EntityName.check(topic, "a topic's name", max: TopicSpec.nameBytesMax)
    try Self.check(event, "an entity's event", max: Self.partBytesMax)
    let body: [UInt8] = ByteWriter.array(capacity: 4 + event.count) { $0.put(counted: event) }
    self.init(.events, to: EntityName(bytes: Array(topic.utf8)), body)
  }

  /// - Parameter effect: it has no line feed.
  package init(
    effect: [UInt8], retry: EffectRetry, labels: EffectLabels? = nil
  ) throws(EntityError) {
    try Self.check(effect, "an effect", max: Self.partBytesMax)
    self.init(.effect, to: Self.nobody, effect)
    (progress, self.labels) = (try EffectProgress(retry), labels)
  }

  /// The message by which an entity learns how its effect has ended.
  init(_ result: EffectResult, of effect: OutgoingMessage, to entity: EntityName) {
    self.init(.message, to: entity, result.bytes)
    cause = CauseID(resultOf: effect, hasSucceeded: (try? result.outcome.get()) != nil)
    labels = effect.labels
  }

  /// Removes what a cluster below format version 9 can't store.
  mutating func removeCausalParts() { (cause, labels) = (nil, nil) }

  private static func check(_ bytes: [UInt8], _ what: StaticString, max: Int) throws(EntityError) {
    guard bytes.count <= max else {
      throw EntityError(.limit, "\(what) must have at most \(max) bytes, not \(bytes.count)")
    }
  }

  /// The beginning of an error's text, which is short enough to be kept.
  static func shortened(_ error: String) -> String {
    String(decoding: error.utf8.prefix(errorBytesMax), as: UTF8.self)
  }

  mutating func note(error: String?) { self.error = error.map(Self.shortened) ?? self.error }

  package var topic: String { String(decoding: receiver.bytes, as: UTF8.self) }

  package var events: [[UInt8]] {
    var all: [[UInt8]] = []
    try? ByteReader.read(body) { reader throws(MalformedBytes) in
      while reader.remaining > 0 { all.append(try reader.counted() ?? []) }
    }
    return all
  }

  /// The concurrency group of an effect. All effects without labels share one.
  var group: String { labels?.group ?? "" }

  var timerID: String? { role == .effect ? nil : id }

  /// Whether it is stored without a role.
  var isPlain: Bool { role == .message && id == nil && error == nil && labels == nil }

  /// What it takes of an outbox.
  var byteCount: Int {
    let plain: Int = 21 + receiver.bytes.count + body.count + (cause == nil ? 0 : CauseID.byteCount)
    if isPlain { return plain }
    let own: Int = role == .effect ? EffectProgress.byteCount + 32 : id?.utf8.count ?? 0
    return plain + 13 + own + (error?.utf8.count ?? 0) + (labels?.byteCount ?? 0)
  }

  // MARK: In a journal

  /// One that isn't plain has nil where earlier releases require a body, so they refuse its record:
  ///
  ///     [ receiver ] [ nil ] [ role 1 ] [ ID ] [ error ] [ progress, of an effect ] [ body ]
  ///
  /// If the role has the bit ``labelsBit``, the labels stand before the body. ``CauseID`` writes
  /// the body.
  func write(to writer: inout ByteWriter) {
    assert(role != .cancellation)
    receiver.write(to: &writer)
    if !isPlain {
      writer.put(counted: nil)
      writer.put(role.rawValue | (labels == nil ? 0 : Self.labelsBit))
      for text in [id, error] { writer.put(counted: text.map { Array($0.utf8) }) }
      progress?.write(to: &writer)
      labels?.write(to: &writer)
    }
    CauseID.write(cause, body, to: &writer)
  }

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    self.init(.message, to: try EntityName(&reader), [])
    var found: (cause: CauseID?, body: [UInt8])? = try CauseID.read(&reader)
    if found == nil {
      let head: UInt8 = try reader.byte()
      guard let role = Role(rawValue: head & ~Self.labelsBit), role != .cancellation else {
        throw MalformedBytes()
      }
      self.role = role
      id = try reader.counted().map { String(decoding: $0, as: UTF8.self) }
      error = try reader.counted().map { String(decoding: $0, as: UTF8.self) }
      if role == .effect { progress = try EffectProgress(&reader) }
      if head & Self.labelsBit != 0 { labels = try EffectLabels(&reader) }
      found = try CauseID.read(&reader)
    }
    guard let found, found.body.count <= Self.bytesMax else { throw MalformedBytes() }
    (cause, body) = found
  }
}
