import ArgumentParser
import BenchDefault
import BenchExtraWorkloads
import BenchHarness
import CAloft

@main
struct AloftBench: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "aloft-bench",
    abstract: "Proves Aloft's claims on real sockets and real processes.",
    version: "aloft-bench \(String(cString: aloft_version_string()))",
    subcommands: [
      Stress<AllScenarios>.self, RoleTools.self, RoleCalls.self, RoleDoor.self, RoleTopic.self,
    ] + DefaultScenarios.roles)
}
