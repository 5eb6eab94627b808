/// The scenarios that are linked into one program.
package protocol ScenarioCatalog: SendableMetatype {
  /// In any order: they run in that of `scenarioIDs`.
  static var scenarios: [any Scenario.Type] { get }
}

/// The name of every scenario, whichever program has it, in the order of the report.
package let scenarioIDs: [String] = [
  "1-cluster", "2-pool", "3-registry", "4-queue", "5-memory", "6-balance", "7-sessions",
  "8-internode", "9-chaos", "10-echo", "11-endtoend", "12-tools", "13-door", "14-overload",
  "timers", "reads", "async", "robust-slow-drip",
]
