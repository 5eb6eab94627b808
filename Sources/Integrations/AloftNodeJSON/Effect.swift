internal import AloftAtomics
public import AloftCluster
internal import AloftJSON
internal import AloftNode

/// Work outside the cluster that a ``TypedEntity`` asks for, such as a payment.
///
/// ```swift
/// struct Charge: Effect {
///   var cents: Int
///
///   func run(_ run: EffectRun<Provider>) async throws -> Receipt {
///     try await run.environment.charge(cents, key: run.id)
///   }
/// }
/// ```
/// It is stored with its entity's step, and then runs at least once. An entity has one type of
/// effect, so make that an enum if it has several. Its effects run side by side, in no order.
///
/// **Threads**: a task on an event loop, so it may suspend but must not block. The task is
/// cancelled at its time limit, when its node loses the entity, and five seconds after its node has
/// begun to stop or to hand the entity over.
public protocol Effect: Codable, Sendable {
  /// What its entity gets, of up to 16 KiB as JSON.
  associatedtype Output: Codable & Sendable
  /// What the program gives to `host`, such as its clients and pools; or `Void`.
  associatedtype Environment: Sendable

  /// The name that is stored with each effect, which is the type's own by default. An effect runs
  /// only as the type with its name, so give a type that you rename its former name here.
  static var storedName: String { get }

  /// Its time limit, and how it is repeated.
  var retry: EffectRetry { get }

  /// The name by which a node limits the effects that run at once, such as that of its provider.
  /// By default it is the name of an enum's case, and one name for all values of another type.
  var concurrencyGroup: String { get }

  /// Makes one attempt. An error leads to the next one, so return a final refusal as the output.
  /// Throw a ``RetryAfter`` to choose the pause before the next one.
  nonisolated(nonsending) func run(_ run: EffectRun<Environment>) async throws -> Output

  /// Turns a stored effect of its entity's `version` into one of the next version. By default it
  /// changes nothing. It also gets the effects of this release, to find out whether it changes
  /// them, so it must not trap on them.
  static func migrate(effect: inout StoredJSON, from version: Int) throws

  /// Does the same for an output.
  static func migrate(output: inout StoredJSON, from version: Int) throws
}

extension Effect {
  /// The name of the type, without its module or the types around it.
  public static var storedName: String { "\(Self.self)" }
  /// The name of its enum's case.
  public var concurrencyGroup: String { caseName }
  /// The defaults of `EffectRetry`.
  public var retry: EffectRetry { EffectRetry() }
  /// Leaves the effect as it is.
  public static func migrate(effect: inout StoredJSON, from version: Int) throws {}
  /// Leaves the output as it is.
  public static func migrate(output: inout StoredJSON, from version: Int) throws {}

  /// Empty unless its type is an enum.
  private var caseName: String {
    let mirror = Mirror(reflecting: self)
    guard mirror.displayStyle == .enum else { return "" }
    return mirror.children.first?.label ?? String(describing: self)
  }

  /// The entry of an outbox for this effect, whose stored form is `bytes`.
  func outgoing(_ bytes: [UInt8]) throws -> OutgoingMessage {
    let labels = EffectLabels(type: Self.storedName, group: concurrencyGroup, caseName: caseName)
    return try OutgoingMessage(effect: bytes, retry: retry, labels: labels)
  }
}

/// The error of an attempt that knows when the next one should be made, as from the header
/// `Retry-After`. It counts as a failed attempt.
public struct RetryAfter: Error, Hashable, Sendable, CustomStringConvertible {
  /// The least pause, of which 49 days count at most. It may be up to a quarter longer. With zero
  /// or less, the effect's usual pause applies.
  public let delay: Duration
  /// Why the attempt has failed.
  public let description: String

  /// Replaces the next pause of the effect's `retry`, and its `pauseMax`.
  public init(_ delay: Duration, _ reason: String = "the attempt has asked for a later one") {
    (self.delay, description) = (delay, reason)
  }
}

/// One attempt of an ``Effect``.
public struct EffectRun<Environment: Sendable>: Sendable {
  /// 32 hexadecimal digits, which are the same in each attempt. Use it as the idempotency key.
  public let id: String
  /// One more than the attempts that have failed. One that has lost its node is made again.
  public let attempt: Int
  /// The name of its entity.
  public let entity: String
  /// What this node's program has given to `host`.
  public let environment: Environment

  /// For a test that runs an effect itself.
  public init(id: String, attempt: Int = 1, entity: String, environment: Environment) {
    (self.id, self.attempt, self.entity, self.environment) = (id, attempt, entity, environment)
  }
}

/// The effect of an entity that has none. It has no value.
public struct NoEffect: Effect {
  private let nothing: Never

  /// Can't be called.
  public func run(_ run: EffectRun<Void>) -> Never { switch nothing {} }
}

/// An entity's effects as they are stored and run.
extension TypedEntity {
  static func outgoing(_ effect: PerformedEffect) throws -> OutgoingMessage {
    let json: [UInt8] = try JSONCoding.storedBytes(effect)
    return try effect.outgoing(stamped(json, PerformedEffect.migrate(effect:from:)))
  }

  /// The stored form of an output.
  package static func stored(output: PerformedEffect.Output) throws -> [UInt8] {
    stamped(try JSONCoding.storedBytes(output), PerformedEffect.migrate(output:from:))
  }

  /// Decodes an effect, which must be of this type unless a migration converts it.
  /// - Parameter type: the name of its type, if that was stored.
  /// - Throws: `EntityFailure`.
  package static func effect(from bytes: [UInt8], type: String?) throws -> PerformedEffect {
    var isConverted: Bool = false
    let effect: PerformedEffect = try whole(bytes, "an effect", "migrate(effect:from:)") {
      let former: [UInt8] = $0.bytes
      try PerformedEffect.migrate(effect: &$0, from: $1)
      isConverted = isConverted || $0.bytes != former
    }
    guard let type, type != PerformedEffect.storedName, !isConverted else { return effect }
    throw EntityFailure(
      "the \(kind) hasn't run an effect of the type \(type) as a \(PerformedEffect.storedName). If "
        + "a newer release has stored it, deploy that. If you have renamed the type, set its "
        + "storedName to \(type.debugDescription)")
  }

  /// - Throws: `EntityFailure`.
  static func output(from bytes: [UInt8]) throws -> PerformedEffect.Output {
    try whole(bytes, "a result", "migrate(output:from:)", PerformedEffect.migrate(output:from:))
  }

  static func start(
    _ attempt: EffectAttempt, in environment: PerformedEffect.Environment,
    _ done: @escaping @Sendable (EntityAnswer) -> Void
  ) -> () -> Void {
    let task: Task<Void, Never> = Task.detached(executorPreference: attempt.executor) {
      var code: EntityError.Code = .invalid
      do {
        let effect: PerformedEffect = try effect(from: attempt.effect, type: attempt.type)
        code = .thrown
        let run = EffectRun(
          id: attempt.id, attempt: attempt.number, entity: attempt.entity, environment: environment)
        let output: PerformedEffect.Output = try await effect.run(run)
        done(.success(try stored(output: output)))
      } catch {
        var failure = EntityError(code, "\(error)")
        if let chosen: Duration = (error as? RetryAfter)?.delay {
          failure.pauseMs = UInt32(clamping: chosen.milliseconds)
        }
        done(.failure(failure))
      }
    }
    return { attempt.cancel(task) }
  }
}
