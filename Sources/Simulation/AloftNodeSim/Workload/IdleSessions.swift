import AloftClientCore
import AloftSession
import AloftSim

/// Sessions with an idle time-out that nobody uses. Their owners write reports of service, and
/// must not end them early.
final class IdleSessions: Activity {
  private let era: Era
  /// With the time before which each wasn't created.
  private var made: [(text: String, idleMs: UInt32, since: UInt64)] = []

  /// Reports begin after a fifth of a time-out that is longer than ten seconds.
  private static let timeoutsMs: [UInt32] = [10_100, 10_500, 12_000]

  init(_ era: Era) {
    self.era = era
    for idleMs in Self.timeoutsMs { create(idleMs: idleMs) }
  }

  var unfinished: String? { nil }

  private func create(idleMs: UInt32) {
    let name: [UInt8] = Array("idle \(era.number).\(idleMs)".utf8)
    let since: UInt64 = era.sim.world.now
    era.withCaller(afterMs: 0...0, as: "alice", .node) { [self] caller in
      guard let text: String = caller.text(ofSessionNamed: name) else { return }
      let options = SessionOptions(durability: .durable, idleTimeoutMs: idleMs)
      let call: SimCaller.Call = caller.begin("creating an idle session", patienceMs: 1_000)
      caller.access(as: "alice").write(
        text, .create(options, name: name, state: []), expected: nil, key: 0, milliseconds: 1_000
      ) { [self] in if call.end($0).isDone { made.append((text, idleMs, since)) } }
    }
  }

  func audit() {
    guard let caller: SimCaller = era.sim.workload.caller(as: "alice", .node) else { return }
    for (text, limitMs, since) in made {
      let call: SimCaller.Call = caller.begin("a look at an idle session", patienceMs: 5_000)
      caller.perform { [era] in
        caller.access(as: "alice").read(text, .peek, milliseconds: 5_000) { outcome, _ in
          let idleMs: UInt64 = (era.sim.world.now - since) / 1_000_000
          guard !call.end(outcome).isDone, idleMs < limitMs else { return }
          era.violate("a session is \(outcome.code) after \(idleMs) of \(limitMs) idle ms")
        }
      }
    }
  }
}
