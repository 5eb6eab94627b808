import ArgumentParser
import BenchCluster
import BenchClusterWorkloads
import BenchCore
import BenchCoreWorkloads
import BenchHarness
import CAloft

@main
struct AloftBench: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "aloft-bench",
    abstract: "Proves Aloft's claims on real sockets and real processes.",
    version: "aloft-bench \(String(cString: aloft_version_string()))",
    subcommands: [
      Stress<AllScenarios>.self, ChaosCommand.self, SoakCommand.self, RoleLoad.self,
      RoleClients.self, RoleServe.self, RoleNode.self, RoleTools.self,
      RoleCalls.self, RoleDoor.self, RoleReturning.self, RoleTopic.self,
    ])
}
