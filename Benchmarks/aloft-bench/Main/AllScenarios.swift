import BenchCluster
import BenchClusterWorkloads
import BenchCore
import BenchHarness
import BenchStructures

/// The scenarios of `aloft-bench`.
package enum AllScenarios: ScenarioCatalog {
  package static let scenarios: [any Scenario.Type] = CoreScenarios.scenarios + others

  private static let others: [any Scenario.Type] = [
    ClusterScenario.self, PoolScenario.self, RegistryScenario.self, BalanceScenario.self,
    SessionsScenario.self, InternodeScenario.self, EndToEndScenario.self, ToolsScenario.self,
    DoorScenario.self, OverloadScenario.self, TimersScenario.self,
  ]
}
