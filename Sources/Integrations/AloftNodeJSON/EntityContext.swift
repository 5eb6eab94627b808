internal import AloftCluster
internal import AloftJSON
internal import AloftNode
public import FoundationEssentials

/// A typed entity's name, and what it does for one request. All of that is stored with the
/// entity's new state, or not at all. A test can make its own, or use an ``EntityTestBed``.
public struct EntityContext: Sendable {
  /// The entity's name within its kind.
  public let name: String
  /// The time of the step by the cluster's clock, to the millisecond. Use it instead of `Date()`,
  /// which differs between machines, and which a test can't control.
  public let now: Date
  /// Whether this request has called ``delete()``.
  public private(set) var isDeleted: Bool = false
  var sending: Sending
  /// Nil in a test's own context.
  private var owner: (any TypedEntity.Type)?

  /// For an entity with an empty outbox.
  public init(name: String, now: Date = Date()) {
    (self.name, self.now, sending) = (name, now, Sending())
  }

  init(name: String, _ sending: Sending, owner: any TypedEntity.Type) {
    (self.name, now) = (name, Date(milliseconds: sending.nowMs))
    (self.sending, self.owner) = (sending, owner)
  }

  /// Deletes the entity when this request ends without an error. Its state is removed, whatever the
  /// handler leaves in it, and the timers with IDs that it has set for itself are cancelled. Its
  /// other messages, its effects and its events still go out. A later request finds a new entity.
  public mutating func delete() { isDeleted = true }

  /// Sends a request that is stored with the entity's new state, or not at all. It changes its
  /// receiver exactly once. Requests to one receiver arrive in the order in which they are due.
  /// - Parameters:
  ///   - request: up to 64 KiB as JSON.
  ///   - type: the receiver's type.
  ///   - name: the receiver's name, which may be this entity's own.
  ///   - delay: counts from when the change is stored.
  ///   - id: 1 to 200 bytes, for ``cancel(id:)``. It replaces this entity's timer with that ID. If
  ///     it is for this entity, ``delete()`` cancels it.
  /// - Throws: `EncodingError`; `SessionFailure` with `limit` if the outbox is full, and with
  ///   `invalid` for a name that isn't possible.
  public mutating func send<Receiver: TypedEntity>(
    _ request: Receiver.Request, to type: Receiver.Type, _ name: String,
    after delay: Duration = .zero, id: String? = nil
  ) throws {
    let bytes: [UInt8] = try Receiver.stamped(request: JSONCoding.storedBytes(request))
    try publicly {
      let receiver = try EntityName(kind: Receiver.kind, name: name)
      try sending.send(OutgoingMessage(to: receiver, bytes, after: delay, id: id))
    }
  }

  /// Sends a request that arrives at a date by the cluster's clock, or at once if that has passed.
  /// - Throws: as ``send(_:to:_:after:id:)`` does, whose other parameters these are; also `invalid`
  ///   for a date that is no number.
  public mutating func send<Receiver: TypedEntity>(
    _ request: Receiver.Request, to type: Receiver.Type, _ name: String, at date: Date,
    id: String? = nil
  ) throws {
    guard !date.timeIntervalSince1970.isNaN else {
      throw SessionFailure(.invalid, "the date of a timer must be a number, not NaN")
    }
    let delayMs: UInt64 = max(date.milliseconds, now.milliseconds) - now.milliseconds
    try send(request, to: type, name, after: .milliseconds(delayMs), id: id)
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
  ///
  /// The effect of a message, a timer or a result gets the same ID again if a restored backup
  /// repeats that step. The effect of a call gets a random ID, unless it has a `key`.
  /// - Parameters:
  ///   - effect: up to 32 KiB as JSON.
  ///   - key: 1 to 255 bytes, such as a billing period. The ID then depends only on the entity, the
  ///     enum's case and the key. Each effect still runs, and its provider detects the repetition.
  /// - Throws: as `send` does; also `invalid` if the entity's `finished` takes another type.
  public mutating func perform<Performed: Effect>(_ effect: Performed, key: String? = nil) throws {
    func outgoing<Value: TypedEntity>(of _: Value.Type) throws -> OutgoingMessage {
      if let own = effect as? Value.PerformedEffect { return try Value.outgoing(own) }
      throw EntityError(
        .invalid,
        "the \(Value.kind) can't perform a \(Performed.self): add finished(_:_:_:) for that type, "
          + "and use one enum for several effects")
    }
    try publicly {
      guard let owner else {
        return try sending.perform(effect.outgoing(JSONCoding.storedBytes(effect)), key: key)
      }
      try sending.perform(outgoing(of: owner), key: key)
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

extension Date {
  /// A time of the cluster's clock.
  init(milliseconds: UInt64) { self.init(timeIntervalSince1970: Double(milliseconds) / 1e3) }

  /// The first time of the cluster's clock that isn't before this date, between 1970 and some
  /// thousands of years later.
  var milliseconds: UInt64 {
    let nearest = UInt64(min(max(0, timeIntervalSince1970 * 1e3), 0x1p48).rounded())
    return Date(milliseconds: nearest) < self ? nearest + 1 : nearest
  }
}
