internal import AloftCluster
internal import AloftJSON
internal import AloftNode
public import FoundationEssentials

/// Typed entities without a node, for a test of how they work together.
///
/// ```swift
/// let shop = try EntityTestBed(Order.self, Show.self)
/// try shop.call(Order.self, "o1", .place(show: "gig"))
/// try shop.finishEffect(of: Order.self, "o1", with: "receipt 7")
/// try shop.advance(by: .seconds(900))
/// print(try shop.state(of: Order.self, "o1"))
/// ```
/// States and messages pass through JSON, and have the limits of a node. Each method returns when
/// all messages that are due have arrived. If a message's handler throws, so does the method, and
/// the message comes again with the next one. No effect runs, so the test gives their results.
///
/// **Threads**: one at a time.
public final class EntityTestBed {
  private var entities: DetachedEntities

  /// The time that handlers get as `context.now`. Only ``advance(by:)`` changes it.
  public var now: Date { Date(milliseconds: entities.nowMs) }

  /// Hosts these types. By default the clock begins at midnight UTC on 1 January 2001.
  /// - Throws: `EncodingError` for a first value.
  public init(
    _ types: any TypedEntity.Type..., now: Date = Date(timeIntervalSinceReferenceDate: 0)
  ) throws {
    entities = DetachedEntities(nowMs: now.milliseconds)
    for type in types { try host(type) }
  }

  private func host<Value: TypedEntity>(_: Value.Type) throws {
    let blank: [UInt8]? = Value.hasVaryingFirstValue ? nil : try JSONCoding.bytes(Value())
    entities.kinds[Value.kind] = { try TypedHandler<Value>(name: $0, state: $1, blank: blank) }
  }

  /// Calls an entity, and returns its reply.
  /// - Throws: what a handler throws; `SessionFailure` with `invalid` for a type that isn't hosted.
  @discardableResult
  public func call<Value: TypedEntity>(
    _ type: Value.Type, _ name: String, _ request: Value.Request
  ) throws -> Value.Reply {
    let bytes: [UInt8] = try Value.stamped(request: JSONCoding.bytes(request))
    let reply: [UInt8] = try publicly {
      try entities.call(EntityName(kind: Value.kind, name: name), bytes)
    }
    return try JSONCoding.value(Value.Reply.self, reply)
  }

  /// Moves the clock, and delivers each timer at its time.
  /// - Throws: as `call` does.
  public func advance(by time: Duration) throws {
    try publicly { try entities.advance(by: time) }
  }

  /// An entity's stored value, which is a new one if nothing is stored.
  /// - Throws: `SessionFailure` with `invalid` for a name that isn't possible.
  public func state<Value: TypedEntity>(of type: Value.Type, _ name: String) throws -> Value {
    try Value.stored(publicly { entities.state(of: try EntityName(kind: Value.kind, name: name)) })
  }

  /// The entity's effects that have no result yet, oldest first.
  /// - Throws: as `state` does.
  public func effects<Value: TypedEntity>(
    of type: Value.Type, _ name: String
  ) throws -> [Value.PerformedEffect] {
    try publicly { entities.effects(of: try EntityName(kind: Value.kind, name: name)) }
      .map { try Value.effect(from: $0.body, type: $0.labels?.type) }
  }

  /// Gives an output to one of the entity's ``effects(of:_:)``, by default to the oldest.
  /// - Throws: as `call` does; also `invalid` if it has no such effect.
  public func finishEffect<Value: TypedEntity>(
    of type: Value.Type, _ name: String, at index: Int = 0,
    with output: Value.PerformedEffect.Output
  ) throws {
    let bytes: [UInt8] = try Value.stored(output: output)
    try finish(Value.kind, name, at: index, .success(bytes))
  }

  /// Ends such an effect as if its attempts had run out.
  /// - Throws: as `finishEffect` does.
  public func failEffect<Value: TypedEntity>(
    of type: Value.Type, _ name: String, at index: Int = 0,
    reason: String = "the test has failed it"
  ) throws {
    try finish(Value.kind, name, at: index, .failure(EntityError(.thrown, reason)))
  }

  /// All that was published to a topic, oldest first.
  /// - Throws: `DecodingError`.
  public func events<Event: Decodable>(in topic: String, as type: Event.Type) throws -> [Event] {
    try entities.events[topic, default: []].map { try JSONCoding.storedValue(type, $0) }
  }

  private func finish(_ kind: String, _ name: String, at index: Int, _ answer: EntityAnswer) throws
  {
    try publicly {
      try entities.finishEffect(at: index, of: EntityName(kind: kind, name: name), answer)
    }
  }
}

/// Throws an `EntityError` as a program gets it.
func publicly<Value>(_ body: () throws -> Value) throws -> Value {
  do { return try body() } catch let error as EntityError { throw error.thrown }
}
