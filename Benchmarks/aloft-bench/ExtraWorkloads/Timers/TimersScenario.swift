import BenchHarness
import BenchSupport

/// Aloft's timers beside libuv's, measured in this process.
package struct TimersScenario: Scenario {
  package static let id = "timers"
  package static let title = "Timers"

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    context.progress.step(Self.id)
    return try publicFigures(context) + timerFigures(quick: context.quick, run: context.run)
  }

  /// Through the interfaces of Swift and C, with clock and callback.
  private func publicFigures(_ context: RunContext) throws -> [Figure] {
    let lives = TimerLives(
      count: context.size(100_000, quick: 10_000), span: context.size(1_000, quick: 100))
    func inTurn(
      _ call: String, _ ours: @escaping () throws -> [Line], _ theirs: @escaping () throws -> [Line]
    ) throws -> [Figure] {
      try Turns.figures(
        self, context, config: "timers=\(lives.count) call=\(call)", rounds: context.rounds(of: 2),
        [Contender(name: "aloft", measure: ours), Contender(name: "libuv", measure: theirs)])
    }
    let order = "timers \(lives.count) \(lives.span)"
    return try inTurn("schedule", lives.aloft, lives.libuv)
      + PeerProgram.start([.aloftC], context).flatMap { c in
        try inTurn("aloft_timer_start", { try c.measure(order) }, { try c.measure("uv-" + order) })
      }
  }
}
