package import AloftEngine
import AloftMembership

/// How long an attempt of an effect may take, and how it is repeated. It is stored with the effect.
public struct EffectRetry: Hashable, Sendable {
  /// The number of attempts that may fail. One that loses its node doesn't count.
  public var attempts: Int
  /// The time after which an attempt is cancelled, and has failed.
  public var timeLimit: Duration
  /// The pause after the first failure. It doubles with each one, and varies by up to a quarter.
  public var pause: Duration
  /// The pause doubles up to this.
  public var pauseMax: Duration

  /// By default there are twenty attempts of 30 s, whose pauses add up to a quarter of an hour.
  public init(
    attempts: Int = 20, timeLimit: Duration = .seconds(30), pause: Duration = .seconds(1),
    pauseMax: Duration = .seconds(60)
  ) {
    self.attempts = attempts
    self.timeLimit = timeLimit
    self.pause = pause
    self.pauseMax = pauseMax
  }
}

/// An effect has no further attempt. **It may have happened**, because an attempt that has failed
/// may have reached its target.
public struct EffectFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// The effect's ID, by which you can ask its target.
  public let id: String
  /// The last attempt's error.
  public let reason: String

  /// For a test that calls a handler itself.
  public init(id: String, reason: String) {
    self.id = id
    self.reason = reason
  }

  /// A sentence with both.
  public var description: String {
    "the effect \(id) was given up, and may have happened: \(reason)"
  }
}

/// One run of an effect, as the program gets it.
package struct EffectAttempt: Sendable {
  /// Begins it, and returns what cancels it. `done` gets its output once, later, on any thread. The
  /// code `invalid` says that this program can't run it, which uses up no attempt.
  package typealias Start = (
    _ attempt: EffectAttempt, _ done: @escaping @Sendable (EntityAnswer) -> Void
  ) -> () -> Void

  package let entity: String
  package let effect: [UInt8]
  /// The name of its type, if that is stored.
  package let type: String?
  package let id: String
  package let number: Int
  /// Where it is to run.
  package let loop: EventLoop

  package var executor: any TaskExecutor { loop }

  /// Cancelling runs the program's cancellation handlers, which must not delay the home loop.
  package func cancel(_ task: Task<Void, Never>) { loop.executeSurely { task.cancel() } }
}

/// The message that ends an effect. Its lines are `done`, the effect and its output; or `failed`,
/// the effect, its ID and the reason. That is no JSON, so no request looks like it.
package struct EffectResult {
  static var outputBytesMax: Int { 16 << 10 }
  private static let done: [UInt8] = Array("done\n".utf8)
  private static let failed: [UInt8] = Array("failed\n".utf8)

  package let effect: [UInt8]
  package let outcome: Result<[UInt8], EffectFailure>

  init(of effect: OutgoingMessage, output: [UInt8]) {
    self.effect = effect.body
    let excess: String = "its output must have at most \(Self.outputBytesMax) bytes"
    outcome =
      output.count <= Self.outputBytesMax
      ? .success(output)
      : .failure(EffectFailure(id: effect.id ?? "", reason: "\(excess), not \(output.count)"))
  }

  init(of effect: OutgoingMessage, reason: String) {
    self.effect = effect.body
    outcome = .failure(
      EffectFailure(id: effect.id ?? "", reason: OutgoingMessage.shortened(reason)))
  }

  /// Nil for any other message.
  package init?(_ message: [UInt8]) {
    let isDone: Bool = message.starts(with: Self.done)
    guard isDone || message.starts(with: Self.failed) else { return nil }
    let count: Int = isDone ? 3 : 4
    let lines: [ArraySlice<UInt8>] = message.split(
      separator: 10, maxSplits: count - 1, omittingEmptySubsequences: false)
    guard lines.count == count else { return nil }
    func text(_ line: Int) -> String { String(decoding: lines[line], as: UTF8.self) }
    effect = Array(lines[1])
    outcome = isDone ? .success(Array(lines[2])) : .failure(.init(id: text(2), reason: text(3)))
  }

  var bytes: [UInt8] {
    switch outcome {
    case .success(let output): Self.done + effect + [10] + output
    case .failure(let failure): Self.failed + effect + "\n\(failure.id)\n\(failure.reason)".utf8
    }
  }
}

/// An effect's ``EffectRetry``, and what has become of its attempts.
struct EffectProgress: Sendable {
  static var byteCount: Int { 29 }

  let attempts: UInt32
  let limitMs: UInt32
  private let pauseMs: UInt32
  private let pauseMaxMs: UInt32
  var failures: UInt32 = 0
  /// Since its last failure.
  var runs: AlarmRuns?

  init(_ retry: EffectRetry) throws(EntityError) {
    guard retry.attempts > 0 else {
      throw EntityError(.invalid, "an effect's attempts must be at least 1, not \(retry.attempts)")
    }
    attempts = UInt32(clamping: retry.attempts)
    limitMs = try EntityKind.milliseconds(retry.timeLimit, "an effect's timeLimit")
    pauseMs = try EntityKind.milliseconds(retry.pause, "an effect's pause")
    pauseMaxMs = try max(pauseMs, EntityKind.milliseconds(retry.pauseMax, "an effect's pauseMax"))
  }

  /// After its last failure. Effects that have failed together don't come again together.
  /// - Parameter chosenMs: the pause that the attempt has asked for, or 0.
  func pauseMs(chosenMs: UInt32, random: UInt64) -> UInt64 {
    let doubled: UInt64 = min(UInt64(pauseMs) << min(max(failures, 1) - 1, 31), UInt64(pauseMaxMs))
    let usual: UInt64 = chosenMs > 0 ? UInt64(chosenMs) : doubled
    return usual + random % (usual / 4 + 1)
  }

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    (attempts, limitMs) = try (reader.word(), reader.word())
    (pauseMs, pauseMaxMs) = try (reader.word(), reader.word())
    (failures, runs) = try (reader.word(), AlarmRuns(&reader))
  }

  func write(to writer: inout ByteWriter) {
    for word in [attempts, limitMs, pauseMs, pauseMaxMs, failures] { writer.put(word) }
    AlarmRuns.write(runs, to: &writer)
  }
}
