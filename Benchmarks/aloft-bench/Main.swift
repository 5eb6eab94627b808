import ArgumentParser
import CAloft

@main
struct AloftBench: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "aloft-bench",
    abstract: "Proves Aloft's claims on real sockets and real processes.",
    version: "aloft-bench \(String(cString: aloft_version_string()))",
    subcommands: [
      Stress.self, ChaosCommand.self, SoakCommand.self, RoleLoad.self, RoleClients.self,
      RoleServe.self, RoleMicro.self, RoleNode.self, RoleTools.self, RoleCalls.self,
      RoleDoor.self, RoleReturning.self,
    ])
}
