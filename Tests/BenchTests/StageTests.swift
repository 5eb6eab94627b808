// A stress test in two programs gives one report, with scenarios that make their figures up.
import AloftSystem
import ArgumentParser
import BenchCluster
import BenchHarness
import BenchSupport
import Foundation
import Testing
import aloft_bench

/// Loses a message with `--parts lose`, and throws with `--parts break`.
private struct EarlyScenario: Scenario {
  static let id: String = "4-queue"
  static let title: String = "Early"

  func run(_ context: RunContext) throws -> [Figure] {
    if context.partWords == ["break"] { throw BenchError("it broke") }
    let points: [Chart.Point] = [.init(x: 0, y: 1), .init(x: 1, y: .nan), .init(x: 2, y: 3)]
    context.charts?.add(
      Chart(
        heading: "Curves", title: "An early curve", x: ChartAxis(.seconds), y: ChartAxis(.bytes),
        series: [.init(name: "resident", points: points)]))
    let lost: Double = context.partWords == ["lose"] ? 1 : 0
    return [figure(context, system: "aloft", config: "early", "lost", lost, "1")]
  }
}

private struct LateScenario: Scenario {
  static let id: String = "1-cluster"
  static let title: String = "Late"

  func run(_ context: RunContext) throws -> [Figure] {
    [figure(context, system: "aloft", config: "nodes=4", "formation_ms", 7, "ms")]
  }
}

/// Has a part of the first page, and an extra one.
private struct PartedScenario: Scenario, ScenarioCatalog {
  static let id: String = "3-registry"
  static let title: String = "Parted"
  static let scenarios: [any Scenario.Type] = [Self.self]

  func run(_ context: RunContext) throws -> [Figure] {
    try context.chosen(["names=1000", "names=100000"]) { $0 }.map {
      figure(context, system: "aloft", config: $0, "lost", 0, "1")
    }
  }
}

private enum FirstStage: ScenarioCatalog {
  static let scenarios: [any Scenario.Type] = [EarlyScenario.self]
}

private enum SecondStage: ScenarioCatalog {
  static let scenarios: [any Scenario.Type] = [EarlyScenario.self, LateScenario.self]
}

final class StageTests {
  private let folder: ScratchDirectory
  private var output: String = ""
  private var checkpoint: String { folder.path + "/checkpoint" }

  init() throws { folder = try ScratchDirectory() }

  private func fails<Stage: ScenarioCatalog>(_: Stage.Type, _ arguments: [String]) throws -> Bool {
    try Stress<Stage>.parse(["--checkpoint", checkpoint] + arguments)
      .runStage { output += $0 + "\n" }
  }

  @Test func twoStagesMakeOneReport() throws {
    let json: String = folder.path + "/figures"
    let html: String = folder.path + "/page"
    try "of an earlier test\n".write(toFile: json, atomically: false, encoding: .utf8)
    let arguments: [String] = ["--only", "1,4", "--runs", "2", "--json", json, "--html", html]
    #expect(try !fails(FirstStage.self, arguments))
    #expect(try !fails(SecondStage.self, arguments))
    for text in ["The machine", "[1/2] 1-cluster", "[2/2] 4-queue", "Bars met: 1 of 1", "Summary"] {
      #expect(output.ranges(of: text).count == 1, "\(text)")
    }
    let figures: [Figure] = try String(contentsOfFile: json, encoding: .utf8).split(separator: "\n")
      .map { try JSONDecoder().decode(Figure.self, from: Data($0.utf8)) }
    #expect(figures.map(\.scenario) == ["4-queue", "4-queue", "1-cluster", "1-cluster"])
    #expect(figures.map(\.run) == [1, 2, 1, 2])
    let page = try String(contentsOfFile: html, encoding: .utf8)
    #expect(page.contains("An early curve") && page.contains("formation_ms"))
  }

  @Test(arguments: [("lose", "lost = 1, promised 0"), ("break", "FAILED 4-queue, run 1: it broke")])
  func anEarlyFailureFailsTheLastStage(part: String, reason: String) throws {
    #expect(try !fails(FirstStage.self, ["--only", "1,4", "--parts", part]))
    #expect(try fails(SecondStage.self, ["--only", "1,4"]))
    #expect(output.contains(reason) && output.contains("formation_ms"))
  }

  @Test func aStageThatHasAllChosenScenariosIsTheLast() throws {
    #expect(try fails(FirstStage.self, ["--only", "4", "--parts", "lose"]))
    #expect(output.contains("Summary"))
    #expect(!FileManager.default.fileExists(atPath: checkpoint))
  }

  @Test func aQuickRunCountsTheTimeOfEarlierStages() throws {
    var results = StressResults(heading: "")
    results.addTime(.seconds(100), othersPercent: 50)
    results.addTime(.seconds(300), othersPercent: 10)
    try results.save(to: checkpoint)
    #expect(try !fails(FirstStage.self, ["--quick"]))
    let saved: StressResults = try #require(try StressResults.load(from: checkpoint))
    #expect(saved.skipped == ["4-queue"])
    #expect(abs(saved.othersPercent - 20) < 1e-9)
  }

  @Test(arguments: [
    [], ["--all"], ["--quick"], ["--only=1,3"], ["--parts=names=1000,names=100000"],
  ])
  func onlyTheDefaultRunLeavesPartsOut(arguments: [String]) throws {
    #expect(try !fails(PartedScenario.self, arguments))
    let saved: StressResults = try #require(try StressResults.load(from: checkpoint))
    let extra: [String] = arguments.isEmpty ? [] : ["names=100000"]
    #expect(saved.figures.map(\.config) == ["names=1000"] + extra)
  }

  @Test func noHeadlineNamesAnExtraPart() {
    for headline in Headline.all + Summary.keyFigures {
      let extra: [String] = extraParts[headline.scenario] ?? []
      #expect(extra.filter(headline.config.hasWords) == [], "\(headline.text)")
    }
    for required in Requirement.all.map(\.expectation) {
      #expect(extraParts[required.scenario]?.filter(required.config.hasWords) == [])
    }
  }

  @Test func aDamagedCheckpointIsAnError() throws {
    try "{".write(toFile: checkpoint, atomically: false, encoding: .utf8)
    #expect(throws: BenchError.self) { try self.fails(SecondStage.self, ["--only", "1,4"]) }
  }

  @Test(arguments: [["--only", "1"], ["--only", "99", "--checkpoint", "unused"]])
  func aScenarioThatNoStageWouldRunIsRefused(arguments: [String]) {
    #expect(throws: (any Error).self) { try Stress<FirstStage>.parse(arguments) }
  }

  @Test func theWholeBenchHasEachScenarioOnce() {
    #expect(AllScenarios.scenarios.map { $0.id }.sorted() == scenarioIDs.sorted())
  }
}
