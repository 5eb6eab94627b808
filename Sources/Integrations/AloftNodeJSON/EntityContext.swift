internal import AloftCluster
internal import AloftJSON
internal import AloftNode

/// A typed entity's name, and what it does for one request. All of that is stored with the
/// entity's new state, or not at all. A test can make its own, or use an ``EntityTestBed``.
public struct EntityContext: Sendable {
  /// The entity's name within its kind.
  public let name: String
  var sending: Sending = .init()
  /// Nil in a test's own context.
  var owner: (any TypedEntity.Type)?

  /// For an entity with an empty outbox.
  public init(name: String) { self.name = name }

  /// Sends a request that is stored with the entity's new state, or not at all. It changes its
  /// receiver exactly once. Requests to one receiver arrive in the order in which they are due.
  /// - Parameters:
  ///   - request: up to 64 KiB as JSON.
  ///   - type: the receiver's type.
  ///   - name: the receiver's name, which may be this entity's own.
  ///   - delay: counts from when the change is stored.
  ///   - id: 1 to 200 bytes, for ``cancel(id:)``. It replaces this entity's timer with that ID. If
  ///     it is for this entity, a later request that deletes the entity cancels it.
  /// - Throws: `EncodingError`; `SessionFailure` with `limit` if the outbox is full, and with
  ///   `invalid` for a name that isn't possible.
  public mutating func send<Receiver: TypedEntity>(
    _ request: Receiver.Request, to type: Receiver.Type, _ name: String,
    after delay: Duration = .zero, id: String? = nil
  ) throws {
    let bytes: [UInt8] = try Receiver.versioned(JSONCoding.storedBytes(request))
    try publicly {
      let receiver = try EntityName(kind: Receiver.kind, name: name)
      try sending.send(OutgoingMessage(to: receiver, bytes, after: delay, id: id))
    }
  }

  /// Removes this entity's timer with that ID, if there is one. One for this entity never arrives
  /// then. One for another entity still may, if it is due already.
  public mutating func cancel(id: String) {
    // A cancellation needs no room, so it is never refused.
    try? sending.send(OutgoingMessage(cancelling: id))
  }

  /// Publishes an event as JSON. An entity's events reach a topic once and in order. A topic that
  /// doesn't exist is created with the default history, and the entity's durability.
  /// - Parameters:
  ///   - event: up to 32 KiB as JSON.
  ///   - topic: its name.
  /// - Throws: as `send` does.
  public mutating func publish(_ event: some Encodable, to topic: String) throws {
    let bytes: [UInt8] = try JSONCoding.storedBytes(event)
    try publicly { try sending.send(OutgoingMessage(event: bytes, topic: topic)) }
  }

  /// Has the effect run once this request's changes are stored. The entity takes other requests
  /// meanwhile, and its `finished` gets the result.
  /// - Parameter effect: up to 32 KiB as JSON.
  /// - Throws: as `send` does; also `invalid` if the entity's `finished` takes another type.
  public mutating func perform<Performed: Effect>(_ effect: Performed) throws {
    func outgoing<Value: TypedEntity>(of _: Value.Type) throws -> OutgoingMessage {
      if let own = effect as? Value.PerformedEffect { return try Value.outgoing(own) }
      throw EntityError(
        .invalid,
        "the \(Value.kind) can't perform a \(Performed.self): add finished(_:_:_:) for that type, "
          + "and use one enum for several effects")
    }
    try publicly {
      guard let owner else {
        let bytes: [UInt8] = try JSONCoding.storedBytes(effect)
        return try sending.send(OutgoingMessage(effect: bytes, retry: effect.retry))
      }
      try sending.send(outgoing(of: owner))
    }
  }

  /// What was sent to entities of that type, in order.
  /// - Throws: `EntityFailure` for a message that this type can't decode.
  public func sent<Receiver: TypedEntity>(
    to type: Receiver.Type
  ) throws -> [(name: String, request: Receiver.Request, delay: Duration)] {
    try sending.messages.filter { $0.role == .message && $0.receiver.kindName == Receiver.kind }.map
    {
      ($0.receiver.name, try Receiver.request(from: $0.body), .milliseconds($0.delayMs))
    }
  }
}
