import AloftEngine
import AloftMembership
public import AloftSession
import AloftSystem

/// The limits of one kind of entity. Give all nodes the same.
public struct EntityOptions: Sendable {
  /// What a save survives. It is fixed at an entity's first save.
  public var durability: SessionDurability
  /// The time after which a handler that hasn't returned is cancelled and replaced.
  public var timeLimit: Duration
  /// The number of calls that may wait for one entity. Further ones fail as `busy`.
  public var queueMax: Int
  /// The number of entities in one node's memory, above which idle ones leave it early. It also
  /// limits the alarms under way, but to no fewer than 256.
  public var activeMax: Int
  /// The number of the kind's effects that one node runs at once. Further ones wait.
  public var effectsMax: Int = 16_384 { didSet { isEffectsMaxSet = true } }
  /// The same for each concurrency group of the kind's effects, so that a provider that hangs holds
  /// up only its own group. By default it is 1,024, or an `effectsMax` that the program has set.
  public var effectsPerGroupMax: Int {
    get { chosenPerGroupMax ?? (isEffectsMaxSet ? effectsMax : 1_024) }
    set { chosenPerGroupMax = newValue }
  }
  private var isEffectsMaxSet: Bool = false
  private var chosenPerGroupMax: Int?
  /// Gets the failures that have no caller: those of an alarm, a message, an effect or `stopping`,
  /// and of their saves. It runs on the node's loop, and must not block. Without it, they are the
  /// runtime's uncaught errors, which go to standard error by default.
  public var onFailure: (@Sendable (_ name: String, _ reason: String) -> Void)?

  /// By default saves are replicated, a handler has 30 s, and 1,024 calls may wait.
  public init(
    durability: SessionDurability = .replicated, timeLimit: Duration = .seconds(30),
    queueMax: Int = 1_024, activeMax: Int = 100_000
  ) {
    self.durability = durability
    self.timeLimit = timeLimit
    self.queueMax = queueMax
    self.activeMax = activeMax
  }
}

/// A kind of entity that a node hosts. Used on the node's home loop only.
package final class EntityKind {
  let name: [UInt8]
  let options: EntityOptions
  let idleNs: UInt64
  let limitNs: UInt64
  /// Its steps are batches.
  let sharesCommits: Bool
  /// Nil for the stand-in of all kinds that the node doesn't host, whose records it still serves.
  let makeBehavior: ((EntityWorker) -> any EntityBehavior)?
  /// Nil if its entities have no effects.
  let startEffect: EffectAttempt.Start?
  let effectPlaces: EffectPlaces
  /// Without those that are stopping.
  var workerCount: Int = 0
  /// The alarms that are under way.
  var alarmCount: Int = 0
  /// The pulls of messages that are under way.
  var pullCount: Int = 0
  /// A low `activeMax` only saves memory, and must not make alarms wait for each other.
  var alarmsMax: Int { max(256, options.activeMax) }
  var isHosted: Bool { makeBehavior != nil }

  private var hasNotedTimers: Bool = false

  /// Makes that stand-in.
  init() {
    (name, options, idleNs, limitNs) = ([], EntityOptions(), 0, 0)
    (sharesCommits, makeBehavior, startEffect) = (false, nil, nil)
    effectPlaces = EffectPlaces(options)
  }

  package init(
    _ name: String, idleAfter: Duration, _ options: EntityOptions, sharesCommits: Bool = false,
    startEffect: EffectAttempt.Start? = nil,
    _ makeBehavior: @escaping (EntityWorker) -> any EntityBehavior
  ) throws(EntityError) {
    try EntityName.check(kind: name)
    guard options.durability != .local else {
      throw EntityError(.invalid, "an entity's durability must be replicated or durable, not local")
    }
    guard options.queueMax > 0, options.activeMax > 0 else {
      throw EntityError(
        .invalid,
        "queueMax and activeMax must be at least 1, not \(options.queueMax) and "
          + "\(options.activeMax)")
    }
    guard options.effectsMax > 0, options.effectsPerGroupMax > 0 else {
      throw EntityError(
        .invalid,
        "effectsMax and effectsPerGroupMax must be at least 1, not \(options.effectsMax) and "
          + "\(options.effectsPerGroupMax)")
    }
    (self.startEffect, effectPlaces) = (startEffect, EffectPlaces(options))
    self.name = Array(name.utf8)
    self.options = options
    self.sharesCommits = sharesCommits
    self.makeBehavior = makeBehavior
    idleNs = try UInt64(Self.milliseconds(idleAfter, "idleAfter")) * 1_000_000
    limitNs = try UInt64(Self.milliseconds(options.timeLimit, "timeLimit")) * 1_000_000
  }

  /// Logs once that an entity has kept its timers at its first value, which 0.7.0 didn't do.
  func noteTimersWithoutState(on loop: EventLoop) {
    guard !hasNotedTimers else { return }
    hasNotedTimers = true
    (loop.limits.log.value ?? ErrorOutput.writeLine)(
      "an entity of the kind '\(String(decoding: name, as: UTF8.self))' has returned to its first "
        + "value, and its timers with IDs will still arrive: call context.delete() where you mean "
        + "to delete it")
  }

  static func milliseconds(_ time: Duration, _ name: String) throws(EntityError) -> UInt32 {
    guard time > .zero, let milliseconds: UInt32 = time.shortLimitMilliseconds else {
      throw EntityError(.invalid, "\(name) must be more than 0 and at most 49 days, not \(time)")
    }
    return milliseconds
  }
}

/// The name of an entity's session: its kind and its own name, each behind a byte that no UTF-8
/// text has. It is stored, so it must never change.
package struct EntityName: Hashable, Sendable, CustomStringConvertible {
  private static var separator: UInt8 { 0xFF }
  /// With the separators, both fit into the 255 bytes of a session's name.
  private static var kindBytesMax: Int { 48 }
  private static var nameBytesMax: Int { 200 }

  let bytes: [UInt8]

  init(bytes: [UInt8]) { self.bytes = bytes }

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    bytes = try reader.array(Int(reader.byte()))
  }

  func write(to writer: inout ByteWriter) {
    writer.put(UInt8(bytes.count))
    writer.put(raw: bytes)
  }

  package init(kind: String, name: String) throws(EntityError) {
    try Self.check(kind: kind)
    try Self.check(name, "an entity's name", max: Self.nameBytesMax)
    var bytes: [UInt8] = []
    bytes.reserveCapacity(kind.utf8.count + name.utf8.count + 2)
    bytes.append(Self.separator)
    bytes.append(contentsOf: kind.utf8)
    bytes.append(Self.separator)
    bytes.append(contentsOf: name.utf8)
    self.bytes = bytes
  }

  package static func check(kind: String) throws(EntityError) {
    try check(kind, "an entity's kind", max: kindBytesMax)
  }

  static func check(_ text: String, _ what: StaticString, max: Int) throws(EntityError) {
    guard (1...max).contains(text.utf8.count) else {
      throw EntityError(.invalid, "\(what) must have 1 to \(max) bytes, not \(text.utf8.count)")
    }
  }

  var kind: ArraySlice<UInt8> { bytes.dropFirst().prefix { $0 != Self.separator } }
  package var kindName: String { String(decoding: kind, as: UTF8.self) }
  package var name: String { String(decoding: bytes.dropFirst(kind.count + 2), as: UTF8.self) }
  package var description: String { "\(kindName) '\(name)'" }
}

extension Principal {
  /// No name leads to these principals, so clients can't reach an entity's session. There are 64,
  /// so that the limits of one principal don't apply to all entities together.
  static func ofEntity(_ id: SessionID) -> Principal {
    Principal(high: UInt64(id.place & 63), low: 0x656E_7469_7469_6573)
  }
}
