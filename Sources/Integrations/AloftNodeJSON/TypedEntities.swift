internal import AloftCluster
internal import AloftJSON
public import AloftNode

extension Node {
  /// Hosts a kind of typed entity. Every node that owns slots must do so, soon after it has joined.
  /// It asks the cluster for the kind's former first value, for some ten seconds.
  ///
  /// ```swift
  /// let counters = try await node.host(Counter.self)
  /// print(try await counters["visits"].call(1))
  /// ```
  /// - Parameters:
  ///   - type: the entities' type.
  ///   - idleAfter: the time without work after which an entity leaves memory. Its state stays.
  ///   - options: its durability and limits.
  /// - Throws: `SessionFailure` with `invalid` if the type's first value has changed while its
  ///   `version` hasn't, if that value's JSON has a list in no stable order, or if its effects
  ///   need an environment; `EncodingError`; otherwise as `entities(_:idleAfter:options:_:)` does.
  @discardableResult
  public func host<Value: TypedEntity>(
    _ type: Value.Type, idleAfter: Duration = .seconds(60), options: EntityOptions = EntityOptions()
  ) async throws -> TypedEntities<Value> {
    guard let none = () as? Value.PerformedEffect.Environment else {
      throw SessionFailure(
        .invalid,
        "the effects of the \(Value.kind) need a \(Value.PerformedEffect.Environment.self): pass "
          + "it as host(_:environment:)")
    }
    return try await host(type, environment: none, idleAfter: idleAfter, options: options)
  }

  /// Hosts a kind whose effects get `environment`, such as the program's clients and pools.
  /// - Throws: as ``host(_:idleAfter:options:)`` does, whose other parameters these are.
  @discardableResult
  public func host<Value: TypedEntity>(
    _ type: Value.Type, environment: Value.PerformedEffect.Environment,
    idleAfter: Duration = .seconds(60), options: EntityOptions = EntityOptions()
  ) async throws -> TypedEntities<Value> {
    let first: FirstValue<Value> = try await FirstValue(checkedAt: self)
    let all: Entities = try await hostEntities(
      Value.kind, idleAfter: idleAfter, options, sharesCommits: true,
      startEffect: { Value.start($0, in: environment, $1) }, { RecordingBehavior($0, first) })
    return TypedEntities(untyped: all)
  }

  /// The entities of a type, only to call them.
  public func entities<Value: TypedEntity>(of type: Value.Type) -> TypedEntities<Value> {
    TypedEntities(untyped: entities(Value.kind))
  }
}

/// The entities of one type, in the whole cluster. **Threads**: any.
public struct TypedEntities<Value: TypedEntity>: Sendable {
  /// The same entities, with bytes for their states and requests.
  public let untyped: Entities

  /// The entity with this name of 1 to 200 bytes.
  public subscript(name: String) -> TypedEntityReference<Value> {
    TypedEntityReference(untyped: untyped[name])
  }

  /// The names of those that are stored, as `Entities.list(prefix:overdue:)` returns them.
  public func list(prefix: String = "", overdue: Bool = false) async throws -> [String] {
    try await untyped.list(prefix: prefix, overdue: overdue)
  }
}

/// A typed entity, whichever node serves it. **Threads**: any.
public struct TypedEntityReference<Value: TypedEntity>: Sendable {
  /// The same entity, for its outbox, or for an untyped handler to send JSON to.
  public let untyped: EntityReference

  /// Calls the entity, and returns its reply when its changes are stored.
  /// - Throws: `EncodingError`, `DecodingError`; otherwise as `EntityReference.call` does, whose
  ///   parameters these are.
  @discardableResult
  nonisolated(nonsending) public func call(
    _ request: Value.Request, key: String? = nil, within limit: Duration = .seconds(10)
  ) async throws -> Value.Reply {
    let json: [UInt8] = try JSONCoding.bytes(request)
    do {
      let reply: [UInt8] = try await untyped.call(
        Value.stamped(request: json), key: key, within: limit)
      return try JSONCoding.value(Value.Reply.self, reply)
    } catch let failure as SessionFailure {
      throw failure.explained(by: json, of: Value.Request.self)
    }
  }

  /// Its stored value, which is a new one if nothing is stored. No handler runs for this.
  /// - Throws: `DecodingError`, also for a state of a higher version; otherwise as
  ///   `EntityReference.describe()` does.
  public func state() async throws -> Value {
    try Value.stored(await untyped.describe()?.state ?? [])
  }

  /// Waits until its stored value meets a condition, and returns that value.
  ///
  /// ```swift
  /// let order = try await orders["o1"].state(within: .seconds(30)) { $0.status == "confirmed" }
  /// ```
  /// - Throws: `DecodingError`; otherwise as `EntityReference.state(within:where:)` does, whose
  ///   parameters these are.
  @discardableResult
  public func state(
    within limit: Duration = .seconds(10),
    where condition: @escaping @Sendable (Value) throws -> Bool
  ) async throws -> Value {
    try Value.stored(await untyped.state(within: limit) { try condition(Value.stored($0)) })
  }

  /// Removes its state and its outbox, as `EntityReference.remove()` does.
  @discardableResult
  public func remove() async throws -> Bool { try await untyped.remove() }
}
