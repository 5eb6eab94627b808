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
/// An entity whose value equals `init()` takes no storage, so `self = Self()` deletes it. You can
/// add an optional property or a request at any time. An older program keeps the members of a state
/// that it doesn't know, and refuses a request that has any. For other changes, raise ``version``.
///
/// **Threads**: an event loop, so the handler must not block.
public protocol TypedEntity: Codable, Sendable {
  /// What callers and senders ask of it, usually an enum.
  associatedtype Request: Codable & Sendable
  /// What a caller gets.
  associatedtype Reply: Codable & Sendable

  /// The name of its kind, of 1 to 48 bytes.
  static var kind: String { get }

  /// The version of its states and requests, which is 1 by default. A program migrates those of
  /// lower versions, and refuses those of higher ones.
  static var version: Int { get }

  /// Whether `init()` gives different values, as with `Date()`; by default it must not. Such an
  /// entity is stored from its first request until `remove()`.
  static var hasVaryingFirstValue: Bool { get }

  /// A new entity. If a release changes this value, it must raise ``version``.
  init()

  /// Turns a state of `version` into one of the next version. It is called for each step, whenever
  /// an older state is read. By default it changes nothing.
  static func migrate(state: inout StoredJSON, from version: Int) throws

  /// Does the same for a call or a message.
  static func migrate(request: inout StoredJSON, from version: Int) throws

  /// Handles a call or a message. An error undoes what this request has changed and sent.
  mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Reply
}

extension TypedEntity {
  /// The first version.
  public static var version: Int { 1 }
  /// `init()` always gives the same value.
  public static var hasVaryingFirstValue: Bool { false }
  /// Leaves the state as it is.
  public static func migrate(state: inout StoredJSON, from version: Int) throws {}
  /// Leaves the request as it is.
  public static func migrate(request: inout StoredJSON, from version: Int) throws {}
}

/// A typed entity's name, and the messages that it sends for one request. A test can make its own,
/// and needs no node.
public struct EntityContext: Sendable {
  /// The entity's name within its kind.
  public let name: String
  var sending: Sending = .init()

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
    let bytes: [UInt8] = try Receiver.versioned(JSONCoding.storedBytes(request))
    do throws(EntityError) {
      let receiver = try EntityName(kind: Receiver.kind, name: name)
      try sending.send(OutgoingMessage(to: receiver, bytes, after: delay))
    } catch {
      throw error.thrown
    }
  }

  /// What was sent to entities of that type, in order.
  /// - Throws: `EntityFailure` for a message that this type can't decode.
  public func sent<Receiver: TypedEntity>(
    to type: Receiver.Type
  ) throws -> [(name: String, request: Receiver.Request, delay: Duration)] {
    try sending.messages.filter { $0.receiver.kindName == Receiver.kind }.map {
      ($0.receiver.name, try Receiver.request(from: $0.body), .milliseconds($0.delayMs))
    }
  }
}
