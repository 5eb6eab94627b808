package import AloftMembership

/// The body of an operation that creates a session: a byte with its shape, the name's length in one
/// byte, the fields that the shape announces, the name, the state.
@safe
package struct CreateBody {
  package var options: SessionOptions
  /// Set for a topic with an ID of its own; 0 if its history doesn't age.
  var topicAgeSeconds: UInt32?
  /// In milliseconds since 1970, or 0; in a request, the remaining time.
  package var deadline: UInt64
  let name: UnsafeRawBufferPointer
  package let state: UnsafeRawBufferPointer

  /// The defaults, for options that the body doesn't contain. The body is stored, so they must
  /// never change.
  private static let limits = SessionOptions()

  package init(_ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
    var reader = unsafe ByteReader(body)
    let shape = try reader.byte()
    let nameLength = Int(try reader.byte())
    var options = Self.limits
    guard let phase = SessionPhase(rawValue: shape & CreateShape.phase), phase != .closed,
      let durability = SessionDurability(rawValue: shape &>> CreateShape.durabilityShift & 3)
    else { throw MalformedBytes() }
    (options.phase, options.durability) = (phase, durability)
    options.idleTimeoutMs = shape & CreateShape.idle != 0 ? try reader.word() : 0
    deadline = shape & CreateShape.deadline != 0 ? try reader.long() : 0
    (options.lifetimeMs, options.isLifetimeSoft) = (deadline, deadline != 0)
    if shape & CreateShape.limits != 0 {
      options.stateMax = try reader.word()
      options.outboxBytesMax = try reader.word()
      options.outboxEventsMax = try reader.short()
      options.keysMax = try reader.byte()
    }
    if shape & CreateShape.traits != 0 {
      let traits: UInt8 = try reader.byte()
      guard traits & ~CreateTraits.all == 0 else { throw MalformedBytes() }
      if traits & CreateTraits.firm != 0 { options.isLifetimeSoft = false }
      options.isStrict = traits & CreateTraits.strictKeys != 0
      if traits & CreateTraits.topic != 0 { topicAgeSeconds = try reader.word() }
    }
    self.options = options
    unsafe name = try reader.raw(nameLength)
    unsafe state = try reader.raw(reader.remaining)
  }

  /// The offset of the deadline in a body that has one.
  @inline(__always)
  static func deadlineOffset(_ body: UnsafeRawBufferPointer) -> Int? {
    guard body.count >= 2, unsafe body[0] & CreateShape.deadline != 0 else { return nil }
    return unsafe body[0] & CreateShape.idle != 0 ? 6 : 2
  }

  private static func hasOwnLimits(_ options: SessionOptions) -> Bool {
    options.stateMax != limits.stateMax || options.outboxBytesMax != limits.outboxBytesMax
      || options.outboxEventsMax != limits.outboxEventsMax || options.keysMax != limits.keysMax
  }

  /// What `write` writes for a session that is no topic.
  static func byteCount(of options: SessionOptions) -> Int {
    var count: Int = 2
    if options.idleTimeoutMs != 0 { count += 4 }
    if options.lifetimeMs != 0 { count += 8 }
    if hasOwnLimits(options) { count += 11 }
    if options.hasFirmLifetime || options.isStrict { count += 1 }
    return count
  }

  static func write(
    _ options: SessionOptions, nameLength: Int, topicAgeSeconds: UInt32? = nil,
    to writer: inout ByteWriter
  ) {
    var shape = options.phase.rawValue
    shape |= options.durability.rawValue &<< CreateShape.durabilityShift
    if options.idleTimeoutMs != 0 { shape |= CreateShape.idle }
    if options.lifetimeMs != 0 { shape |= CreateShape.deadline }
    let hasLimits: Bool = hasOwnLimits(options)
    if hasLimits { shape |= CreateShape.limits }
    var traits: UInt8 = options.hasFirmLifetime ? CreateTraits.firm : 0
    if options.isStrict { traits |= CreateTraits.strictKeys }
    if topicAgeSeconds != nil { traits |= CreateTraits.topic }
    if traits != 0 { shape |= CreateShape.traits }
    writer.put(shape)
    writer.put(UInt8(truncatingIfNeeded: nameLength))
    if options.idleTimeoutMs != 0 { writer.put(options.idleTimeoutMs) }
    if options.lifetimeMs != 0 { writer.put(options.lifetimeMs) }
    if hasLimits {
      writer.put(options.stateMax)
      writer.put(options.outboxBytesMax)
      writer.put(options.outboxEventsMax)
      writer.put(options.keysMax)
    }
    if traits != 0 { writer.put(traits) }
    if let topicAgeSeconds { writer.put(topicAgeSeconds) }
  }
}
