import ArgumentParser
import BenchClusterWorkloads
import ChaosDriver
import ChaosWorkloads

/// The program behind `script/chaos` and `script/measure soak`.
@main
struct AloftChaos: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "aloft-chaos",
    abstract: "Tests clusters of real processes under faults, and over a long time.",
    subcommands: [ChaosCommand.self, SoakCommand.self, RoleNode<ChaosPlugin>.self])
}
