internal import AloftCluster
internal import AloftJSON
internal import AloftNode

/// An entity whose state, requests and replies are values, which are stored and sent as JSON.
///
/// ```swift
/// struct Counter: TypedEntity {
///   static let kind = "counter"
///   var count = 0
///
///   mutating func handle(_ amount: Int, _ context: inout EntityContext) -> Int {
///     count += amount
///     return count
///   }
/// }
/// ```
/// The handler must act only through its own value and its messages, because it may run more than
/// once for a request. In return, the requests that wait for an entity share one commit.
///
/// An entity whose value equals `init()` takes no storage, so `self = Self()` deletes it. A
/// property that is added later must be optional, or the stored states can't be decoded. A program
/// that lacks the property drops it when it saves, so deploy it to all nodes before you set it.
///
/// **Threads**: an event loop, so the handler must not block.
public protocol TypedEntity: Codable, Sendable {
  /// What callers and senders ask of it, usually an enum.
  associatedtype Request: Codable & Sendable
  /// What a caller gets.
  associatedtype Reply: Codable & Sendable

  /// The name of its kind, of 1 to 48 bytes.
  static var kind: String { get }

  /// A new entity. It must be the same value each time.
  init()

  /// Handles a call or a message. An error undoes what this request has changed and sent.
  mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Reply
}

/// A typed entity's name, and the messages that it sends for one request. A test can make its own,
/// and needs no node.
public struct EntityContext: Sendable {
  /// The entity's name within its kind.
  public let name: String
  fileprivate var sending: Sending = .init()

  /// For an entity with an empty outbox.
  public init(name: String) { self.name = name }

  /// Sends a request that is stored with the entity's new state, or not at all. It changes its
  /// receiver exactly once. Requests to one receiver arrive in the order in which they are due.
  /// - Parameters:
  ///   - request: up to 64 KiB as JSON.
  ///   - type: the receiver's type.
  ///   - name: the receiver's name, which may be this entity's own.
  ///   - delay: counts from when the change is stored.
  /// - Throws: `EncodingError`; `SessionFailure` with `limit` if the outbox is full, and with
  ///   `invalid` for a name that isn't possible.
  public mutating func send<Receiver: TypedEntity>(
    _ request: Receiver.Request, to type: Receiver.Type, _ name: String,
    after delay: Duration = .zero
  ) throws {
    let bytes: [UInt8] = try JSONCoding.bytes(request)
    do throws(EntityError) {
      let receiver = try EntityName(kind: Receiver.kind, name: name)
      try sending.send(OutgoingMessage(to: receiver, bytes, after: delay))
    } catch {
      throw error.thrown
    }
  }

  /// What was sent to entities of that type, in order.
  /// - Throws: `DecodingError`.
  public func sent<Receiver: TypedEntity>(
    to type: Receiver.Type
  ) throws -> [(name: String, request: Receiver.Request, delay: Duration)] {
    try sending.messages.filter { $0.receiver.kindName == Receiver.kind }.map {
      let request: Receiver.Request = try JSONCoding.value(Receiver.Request.self, $0.body)
      return ($0.receiver.name, request, .milliseconds($0.delayMs))
    }
  }
}

/// A typed entity as its node runs it.
struct TypedHandler<Value: TypedEntity>: PureEntity {
  private let name: String
  /// The JSON of a new entity.
  private let blank: [UInt8]
  private var value: Value

  init(name: String, state: [UInt8], blank: [UInt8]) throws {
    (self.name, self.blank) = (name, blank)
    do {
      value = try Value(stored: state)
    } catch {
      throw EntityFailure(
        "the stored state of the \(Value.kind) \(name.debugDescription) can't be decoded: "
          + "\(error). If a property was added since it was stored, make that optional")
    }
  }

  var state: [UInt8] {
    get throws {
      let bytes: [UInt8] = try JSONCoding.sortedBytes(value)
      return bytes == blank ? [] : bytes
    }
  }

  mutating func handle(_ message: [UInt8], _ sending: inout Sending) throws -> [UInt8] {
    var context = EntityContext(name: name)
    context.sending = sending
    let request: Value.Request = try JSONCoding.value(Value.Request.self, message)
    let reply: Value.Reply = try value.handle(request, &context)
    sending = context.sending
    return try JSONCoding.bytes(reply)
  }
}

extension TypedEntity {
  init(stored: [UInt8]) throws {
    self = stored.isEmpty ? Self() : try JSONCoding.value(Self.self, stored)
  }
}
