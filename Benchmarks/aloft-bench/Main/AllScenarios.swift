import BenchDefault
import BenchExtra
import BenchExtraWorkloads
import BenchHarness

/// The scenarios of `aloft-bench`.
package enum AllScenarios: ScenarioCatalog {
  package static let scenarios: [any Scenario.Type] = DefaultScenarios.scenarios + others

  private static let others: [any Scenario.Type] = [
    EchoScenario.self, ToolsScenario.self, DoorScenario.self, OverloadScenario.self,
    TimersScenario.self, ReadsScenario.self, AsyncScenario.self, SlowDripScenario.self,
  ]
}
