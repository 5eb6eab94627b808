import ArgumentParser
import BenchDefault
import BenchHarness

/// The program of the default `script/stress`. It lacks the other scenarios, so that it compiles
/// sooner. It answers bad arguments for `aloft-bench`, and so goes by that name.
@main
struct DefaultBench: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "aloft-bench",
    abstract: "Runs the nine scenarios and the 100,000 clients.",
    subcommands: [Stress<DefaultScenarios>.self] + DefaultScenarios.roles)
}
