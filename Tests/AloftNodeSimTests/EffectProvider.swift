import AloftCluster
import AloftEngine
import AloftNodeSim

/// Answers an effect with its own text. `down` fails until it is repaired, `hang` and `stuck`
/// return only when they are cancelled, `new` is unknown until the repair, `slow` takes 900 ms,
/// `later` asks for a pause of 100 s, and `big` has a large output.
final class EffectProvider {
  var attempts: [EffectAttempt] = []
  var isRepaired: Bool = false
  var hangingCount: Int = 0

  func start(
    _ attempt: EffectAttempt, _ done: @escaping @Sendable (EntityAnswer) -> Void
  ) -> () -> Void {
    attempts.append(attempt)
    switch isRepaired ? "" : String(decoding: attempt.effect, as: UTF8.self) {
    case "down": done(.failure(EntityError(.thrown, "it is down")))
    case "new": done(.failure(EntityError(.invalid, "it is unknown")))
    case "big": done(.success(Array(repeating: 46, count: 17_000)))
    case "wide": done(.success(Array(repeating: 46, count: 16_000)))
    case "slow":
      _ = attempt.loop.timers.start(afterMilliseconds: 900) { done(.success(attempt.effect)) }
    case "later":
      var error = EntityError(.thrown, "it is busy")
      error.pauseMs = 100_000
      done(.failure(error))
    case "hang", "stuck":
      hangingCount += 1
      return { [self] in
        hangingCount -= 1
        done(.failure(EntityError(.thrown, "cancelled")))
      }
    default: done(.success(attempt.effect))
    }
    return {}
  }
}

extension EntityScene {
  /// Hosts notebooks whose effects go to the provider.
  func hostNotebooks(with provider: EffectProvider) {
    startEffect = provider.start
    options.onFailure = { _, _ in }
    hostNotebooks(sharing: true)
  }
}
