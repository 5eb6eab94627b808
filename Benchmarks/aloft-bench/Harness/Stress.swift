import ArgumentParser
import BenchSupport
import CBenchLoad
import Foundation

/// Runs the scenarios, writes the figures, and ends with the report.
package struct Stress<Catalog: ScenarioCatalog>: ParsableCommand {
  package static var configuration: CommandConfiguration {
    CommandConfiguration(
      commandName: "stress",
      abstract: "Runs nine scenarios and 100,000 clients on real sockets and processes.",
      discussion: """
        Exit status: 0 when everything is accounted for, 1 when something was lost, duplicated or \
        unaccounted for, or a scenario could not be run. A missed bar is reported, and is no \
        failure; nor is what could not be measured because other programs had the processors.
        """)
  }

  @Option(help: "Scenarios by number or name, such as 5,10 or timers.")
  var only: String?
  @Option(
    help: "Of scenarios 2-4, 6, 11, 13 and 14, parts with one of these words: kill=leader,tls.")
  var parts: String?
  @Option(help: "The clients of scenario 11, instead of 100,000. A million need about 12 GB.")
  var connections: Int?
  @Flag(help: "Every scenario at least ten times smaller. None begins after five minutes.")
  var quick = false
  @Flag(help: "Runs all scenarios with all of their parts. --only runs all parts, too.")
  var all: Bool = false
  @Option(help: "How often to run each scenario: the report gives median and spread.")
  var runs = 1
  @Option(help: "A file for the figures, one line of JSON each.")
  var json: String?
  @Option(help: "A file for the report as a page with plots, which needs nothing else.")
  var html: String?
  @Flag(
    help: "Also measures 2, 3, 4, 8 and 10 while another program computes on each core.")
  var shared = false
  @Flag(help: "Prints the warnings of the runtimes and servers that are under test.")
  var verbose: Bool = false
  @Option(help: .hidden)
  var server = ServerKind.aloft

  package init() {}

  package func validate() throws {
    guard (1...100).contains(runs) else { throw ValidationError("--runs wants 1 to 100") }
    if let connections, !(100...4_000_000).contains(connections) {
      throw ValidationError("--connections must be between 100 and 4000000, not \(connections)")
    }
    if let missing = try chosen().first(where: { Self.scenario($0) == nil }) {
      throw ValidationError("this program lacks the scenario `\(missing)`: run aloft-bench")
    }
  }

  package func run() throws {
    bench_children_guard()
    Warnings.areShown.store(verbose, ordering: .relaxed)
    let hasFailed: Bool = try runScenarios { text in
      print(text)
      fflush(nil)
    }
    if bench_children_count() > 0 { throw BenchError("children left") }
    if hasFailed { throw ExitCode(1) }
  }

  /// Runs the chosen scenarios, and passes the report to `output`.
  /// - Returns: whether the test has failed.
  package func runScenarios(output: (String) -> Void) throws -> Bool {
    let machine = Machine.read()
    let results = StressResults(heading: Self.heading(machine, quick: quick, runs: runs))
    output(results.heading)
    let listed: [any Scenario.Type] = try chosen().compactMap(Self.scenario)
    let run = StressRun(
      quick: quick, server: server, machine: machine, draws: html != nil,
      writer: try json.map(FigureWriter.init), results: results)
    run.areChosen = only != nil
    run.isAbridged = !all && only == nil && parts == nil
    run.partWords = parts.map { Set($0.split(separator: ",")) }
    run.connections = connections
    try measure(listed, in: run)
    try report(listed, of: run, output: output)
    let summary = Summary(run.results, system: server.rawValue, runs: runs)
    output("Summary\n\(summary.text(listed.map { $0.id }))")
    return summary.hasFailed
  }

  private func measure(_ listed: [any Scenario.Type], in run: StressRun) throws {
    let schedule: [any Scenario.Type] = Array(repeatElement(listed, count: runs).joined())
    for (position, scenario) in schedule.enumerated() {
      // On a machine so slow the rest tells no more, and somebody waits.
      if quick && only == nil && run.isLate {
        run.skip(scenario)
        continue
      }
      run.announce(position, of: schedule)
      let number: Int = position / listed.count + 1
      try run.measure(scenario, run: number, isShared: false)
      if shared && scenario.runsShared { try run.measure(scenario, run: number, isShared: true) }
    }
    run.progress.finish()
  }

  private func report(
    _ listed: [any Scenario.Type], of run: StressRun, output: (String) -> Void
  ) throws {
    let results: StressResults = run.results
    let report = Report(figures: results.figures, system: server.rawValue, runs: runs)
    output(run.meanwhile)
    output(report.text(listed))
    if !results.skipped.isEmpty {
      output("NOT RUN, for time: \(results.skipped.joined(separator: ", "))")
    }
    for problem in results.unmeasured {
      output("NOT MEASURED, for others had the processors: \(problem.text)")
    }
    for problem in results.broken { output("FAILED \(problem.text)") }
    if let html {
      let page = HTMLPage(
        report: report, heading: results.heading + run.meanwhile, scenarios: listed,
        charts: results.charts)
      try page.text().write(toFile: html, atomically: true, encoding: .utf8)
    }
  }

  private static func scenario(_ id: String) -> (any Scenario.Type)? {
    Catalog.scenarios.first { $0.id == id }
  }

  private func chosen() throws -> [String] {
    guard let only else { return all || parts != nil ? scenarioIDs : DefaultScenario.all.map(\.id) }
    let words = only.split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) }
    for word in words where !scenarioIDs.contains(where: { Self.matches($0, word) }) {
      throw ValidationError(
        "no scenario `\(word)`: choose from \(scenarioIDs.joined(separator: ", "))")
    }
    return scenarioIDs.filter { id in words.contains { Self.matches(id, $0) } }
  }

  private static func matches(_ id: String, _ word: String) -> Bool {
    id == word || id.hasPrefix(word + "-")
  }

  private static func heading(_ machine: Machine, quick: Bool, runs: Int) -> String {
    var text =
      "aloft-bench stress\(quick ? " --quick" : ""), runs: \(runs)\n\n"
      + MachineCosts.measure(machine).text(cores: machine.cores.count) + "\n  \(machine.summary)"
    let plan = SpreadPlan(
      sockets: 100_000, descriptorsMax: machine.descriptorsMax, processesMin: 4)
    if let plan {
      text +=
        "\n  100,000 sockets take \(plan.processes) server and \(plan.processes) load "
        + "processes, \(plan.perProcess[0]) sockets each at most, over many 127.1.0.x addresses"
    }
    #if DEBUG
      text += "\n  A DEBUG BUILD: build with -c release for figures that count."
    #endif
    return text
  }
}

/// The `--json` file, written as the figures come so that a broken run keeps what it measured.
final class FigureWriter {
  private let file: FileHandle

  init(path: String) throws {
    guard FileManager.default.createFile(atPath: path, contents: nil),
      let file = FileHandle(forWritingAtPath: path)
    else { throw BenchError("can't write \(path)") }
    self.file = file
  }

  func write(_ figures: [Figure]) throws {
    let text = figures.map { $0.jsonLine + "\n" }.joined()
    try file.write(contentsOf: Data(text.utf8))
  }
}
