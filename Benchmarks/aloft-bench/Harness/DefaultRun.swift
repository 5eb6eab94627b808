import BenchSupport

/// A scenario of the default run, which has the nine scenarios and the 100,000 clients.
///
/// Steps that have no name ask `RunContext.isAbridged` whether they run.
package struct DefaultScenario: Sendable {
  /// The scenarios in the order of the report.
  package static let all: [DefaultScenario] = [
    .init("1-cluster", seconds: 1),
    .init("2-pool", seconds: 5, parts: ["callers=64 call=withLease"]),
    .init("3-registry", seconds: 5, parts: ["names=1000"]),
    .init("4-queue", seconds: 1, parts: ["producers=2 batch=1"]),
    .init("5-memory", seconds: 17, parts: ["spread"]),
    .init("6-balance", seconds: 10),
    .init("7-sessions", seconds: 18, parts: ["writers=64", "kills"]),
    .init("8-internode", seconds: 6, parts: ["bytes=64 senders=1", "outstanding=64"]),
    .init("9-chaos", seconds: 7),
    .init("11-endtoend", seconds: 105, parts: ["headline", "recovery-anywhere"]),
  ]

  /// The name of the scenario.
  package let id: String
  /// Its usual time on two slow cores, from which the time that is left is estimated.
  let seconds: Double
  /// A named part runs if its name has all words of one of these entries.
  package let parts: [String]

  private init(_ id: String, seconds: Double, parts: [String] = []) {
    (self.id, self.seconds, self.parts) = (id, seconds, parts)
  }

  /// Estimates the time for the scenarios `left`, given that those `done` took `elapsed`.
  package static func timeLeft(for left: [String], after done: [String], in elapsed: Duration)
    -> Duration
  {
    func usual(_ ids: [String]) -> Double {
      ids.reduce(0) { sum, id in sum + (all.first { $0.id == id }?.seconds ?? 0) }
    }
    // The first scenarios are too short to tell the machine's speed by themselves.
    let priorSeconds: Double = 30
    return .seconds(usual(left) * (elapsed.seconds + priorSeconds) / (usual(done) + priorSeconds))
  }
}

extension String {
  /// Whether each of these words is one of its own.
  package func hasWords(_ words: String) -> Bool {
    Set(split(separator: " ")).isSuperset(of: words.split(separator: " "))
  }
}
