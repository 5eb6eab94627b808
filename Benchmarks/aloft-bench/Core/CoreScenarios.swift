import BenchCoreWorkloads
import BenchHarness

/// The scenarios that need no library but `Aloft`, and are therefore quick to build.
package enum CoreScenarios: ScenarioCatalog {
  package static let scenarios: [any Scenario.Type] = [
    QueueScenario.self, MemoryScenario.self, ChaosScenario.self, EchoScenario.self,
    ReadsScenario.self, AsyncScenario.self, SlowDripScenario.self,
  ]
}
