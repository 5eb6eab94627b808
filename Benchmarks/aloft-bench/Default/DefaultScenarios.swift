import ArgumentParser
import BenchCluster
import BenchClusterWorkloads
import BenchCore
import BenchCoreWorkloads
import BenchHarness
import BenchStructures

/// The nine scenarios and the 100,000 clients, which both programs of the bench have.
package enum DefaultScenarios: ScenarioCatalog {
  package static let scenarios: [any Scenario.Type] = [
    ClusterScenario.self, PoolScenario.self, RegistryScenario.self, QueueScenario.self,
    MemoryScenario.self, BalanceScenario.self, SessionsScenario.self, InternodeScenario.self,
    ChaosScenario.self, EndToEndScenario.self,
  ]

  /// The subcommands that these scenarios start as child processes.
  package static let roles: [any ParsableCommand.Type] = [
    RoleLoad.self, RoleClients.self, RoleServe.self, RoleNode<EchoPlugin>.self, RoleReturning.self,
  ]
}
