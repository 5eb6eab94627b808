public import AloftCluster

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
/// The handler must act only through its own value and its context, because it may run more than
/// once for a request. In return, the requests that wait for an entity share one commit.
///
/// A value that equals `init()` takes no storage, and ``EntityContext/delete()`` deletes an entity
/// with its timers. You can add an optional property or a request at any time. An older program
/// keeps the members of a state that it doesn't know, even if the rest equals `init()`, and refuses
/// a request that has any. For other changes, raise ``version``.
///
/// **Threads**: an event loop, so the handler must not block.
public protocol TypedEntity: Codable, Sendable {
  /// What callers and senders ask of it, usually an enum.
  associatedtype Request: Codable & Sendable
  /// What a caller gets.
  associatedtype Reply: Codable & Sendable

  /// What it asks of the world outside. It is inferred from `finished`.
  associatedtype PerformedEffect: Effect = NoEffect

  /// The name of its kind, of 1 to 48 bytes.
  static var kind: String { get }

  /// The version of its states, requests and effects, which is 1 by default. A program migrates
  /// those of lower versions, and refuses those of higher ones. A request or an effect is stored
  /// with the lowest version from which the migrations leave it unchanged.
  static var version: Int { get }

  /// The last ``version`` that has changed its states. Releases from that version on can read the
  /// states of this one. By default it is 1 for a type without `migrate(state:from:)`, and
  /// otherwise `version`.
  static var stateVersion: Int { get }

  /// Whether `init()` gives different values, as with `Date()`; by default it must not. Such an
  /// entity is stored from its first request until it is deleted.
  static var hasVaryingFirstValue: Bool { get }

  /// A new entity. If a release changes this value, it must raise ``version``.
  init()

  /// Turns a state of `version` into one of the next version. It is called for each step, whenever
  /// an older state is read. By default it changes nothing. It also gets states of this release, so
  /// it must not trap on them.
  static func migrate(state: inout StoredJSON, from version: Int) throws

  /// Does the same for a call or a message. It also gets the requests of this release, to find out
  /// whether it changes them, so it must not trap on them.
  static func migrate(request: inout StoredJSON, from version: Int) throws

  /// Handles a call or a message. An error undoes what this request has changed and sent.
  mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Reply

  /// Gets the result of an effect, exactly once. After an error the result comes again, and holds
  /// up nothing else. It also comes to an entity that has deleted itself meanwhile.
  mutating func finished(
    _ effect: PerformedEffect, _ result: Result<PerformedEffect.Output, EffectFailure>,
    _ context: inout EntityContext
  ) throws
}

extension TypedEntity {
  /// The first version.
  public static var version: Int { 1 }
  /// 1 unless the type migrates its states.
  public static var stateVersion: Int {
    guard version > 1, var first = try? StoredJSON(Self()) else { return version }
    try? migrate(state: &first, from: version - 1)
    return first.hasMetNoMigration ? 1 : version
  }
  /// `init()` always gives the same value.
  public static var hasVaryingFirstValue: Bool { false }
  /// Leaves the state as it is.
  public static func migrate(state: inout StoredJSON, from version: Int) throws {
    state.hasMetNoMigration = true
  }
  /// Leaves the request as it is.
  public static func migrate(request: inout StoredJSON, from version: Int) throws {}
}

extension TypedEntity where PerformedEffect == NoEffect {
  /// Can't be called.
  public func finished(
    _ effect: NoEffect, _ result: Result<Never, EffectFailure>, _ context: inout EntityContext
  ) {}
}
