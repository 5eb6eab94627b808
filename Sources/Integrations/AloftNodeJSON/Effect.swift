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
/// cancelled at its time limit, and when its node stops serving the entity.
public protocol Effect: Codable, Sendable {
  /// What its entity gets, of up to 16 KiB as JSON.
  associatedtype Output: Codable & Sendable
  /// What the program gives to `host`, such as its clients and pools; or `Void`.
  associatedtype Environment: Sendable

  /// Its time limit, and how it is repeated.
  var retry: EffectRetry { get }

  /// Makes one attempt. An error leads to the next one, so return a final refusal as the output.
  nonisolated(nonsending) func run(_ run: EffectRun<Environment>) async throws -> Output

  /// Turns a stored effect of its entity's `version` into one of the next version. By default it
  /// changes nothing.
  static func migrate(effect: inout StoredJSON, from version: Int) throws

  /// Does the same for an output.
  static func migrate(output: inout StoredJSON, from version: Int) throws
}

extension Effect {
  /// The defaults of `EffectRetry`.
  public var retry: EffectRetry { EffectRetry() }
  /// Leaves the effect as it is.
  public static func migrate(effect: inout StoredJSON, from version: Int) throws {}
  /// Leaves the output as it is.
  public static func migrate(output: inout StoredJSON, from version: Int) throws {}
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
    try OutgoingMessage(effect: versioned(JSONCoding.storedBytes(effect)), retry: effect.retry)
  }

  /// - Throws: `EntityFailure`.
  static func effect(from bytes: [UInt8]) throws -> PerformedEffect {
    try whole(bytes, "an effect", "migrate(effect:from:)", PerformedEffect.migrate(effect:from:))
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
        let effect: PerformedEffect = try effect(from: attempt.effect)
        code = .thrown
        let run = EffectRun(
          id: attempt.id, attempt: attempt.number, entity: attempt.entity, environment: environment)
        let output: PerformedEffect.Output = try await effect.run(run)
        done(.success(try versioned(JSONCoding.storedBytes(output))))
      } catch {
        done(.failure(EntityError(code, "\(error)")))
      }
    }
    return { task.cancel() }
  }
}
