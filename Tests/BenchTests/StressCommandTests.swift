// The command `stress` gives one report, with scenarios that make their figures up.
import AloftSystem
import ArgumentParser
import BenchDefault
import BenchHarness
import BenchSupport
import Foundation
import Repository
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
private struct PartedScenario: Scenario {
  static let id: String = "3-registry"
  static let title: String = "Parted"

  func run(_ context: RunContext) throws -> [Figure] {
    try context.chosen(["names=1000", "names=100000"]) { $0 }.map {
      figure(context, system: "aloft", config: $0, "lost", 0, "1")
    }
  }
}

/// Stands in for a scenario, and measures nothing.
private struct EmptyScenario<let position: Int>: Scenario {
  static var id: String { scenarioIDs[position] }
  static var title: String { "Empty" }

  func run(_ context: RunContext) throws -> [Figure] { [] }
}

/// All scenarios, of which only `3-registry` has figures.
private enum StandIns: ScenarioCatalog {
  static let scenarios: [any Scenario.Type] = [
    EmptyScenario<0>.self, EmptyScenario<1>.self, PartedScenario.self, EmptyScenario<3>.self,
    EmptyScenario<4>.self, EmptyScenario<5>.self, EmptyScenario<6>.self, EmptyScenario<7>.self,
    EmptyScenario<8>.self, EmptyScenario<9>.self, EmptyScenario<10>.self, EmptyScenario<11>.self,
    EmptyScenario<12>.self, EmptyScenario<13>.self, EmptyScenario<14>.self, EmptyScenario<15>.self,
    EmptyScenario<16>.self, EmptyScenario<17>.self,
  ]
}

private enum Catalog: ScenarioCatalog {
  static let scenarios: [any Scenario.Type] = [EarlyScenario.self, LateScenario.self]
}

final class StressCommandTests {
  private let folder: ScratchDirectory
  private var output: String = ""
  private var json: String { folder.path + "/figures" }

  init() throws { folder = try ScratchDirectory() }

  private func fails(_ arguments: [String]) throws -> Bool {
    try Stress<Catalog>.parse(["--json", json] + arguments).runScenarios { output += $0 + "\n" }
  }

  private func figures() throws -> [Figure] {
    try String(contentsOfFile: json, encoding: .utf8).split(separator: "\n")
      .map { try JSONDecoder().decode(Figure.self, from: Data($0.utf8)) }
  }

  @Test func allRunsMakeOneReport() throws {
    let html: String = folder.path + "/page"
    try "of an earlier test\n".write(toFile: json, atomically: false, encoding: .utf8)
    #expect(try !fails(["--only", "1,4", "--runs", "2", "--html", html]))
    for text in ["The machine", "[1/2] 1-cluster", "[2/2] 4-queue", "Bars met: 1 of 1", "Summary"] {
      #expect(output.ranges(of: text).count == 1, "\(text)")
    }
    #expect(try figures().map(\.scenario) == ["1-cluster", "4-queue", "1-cluster", "4-queue"])
    #expect(try figures().map(\.run) == [1, 1, 2, 2])
    let page = try String(contentsOfFile: html, encoding: .utf8)
    #expect(page.contains("An early curve") && page.contains("formation_ms"))
  }

  @Test(arguments: [("lose", "lost = 1, promised 0"), ("break", "FAILED 4-queue, run 1: it broke")])
  func aFailureFailsTheRunAndKeepsOtherFigures(part: String, reason: String) throws {
    #expect(try fails(["--only", "1,4", "--parts", part]))
    #expect(output.contains(reason) && output.contains("formation_ms"))
  }

  @Test func theShareOfOtherProgramsIsWeightedByTime() {
    var results = StressResults(heading: "")
    results.addTime(.seconds(100), othersPercent: 50)
    results.addTime(.seconds(300), othersPercent: 10)
    #expect(abs(results.othersPercent - 20) < 1e-9)
  }

  @Test(arguments: [[], ["--quick"], ["--all"], ["--only=3,10"]])
  func onlyTheDefaultRunLeavesScenariosAndPartsOut(arguments: [String]) throws {
    let command = try Stress<StandIns>.parse(["--json", json] + arguments)
    #expect(try !command.runScenarios { output += $0 })
    let isDefault: Bool = arguments.allSatisfy { $0 == "--quick" }
    let extra: [String] = isDefault ? [] : ["names=100000"]
    #expect(try figures().map(\.config) == ["names=1000"] + extra)
    #expect(output.contains("10-echo") != isDefault)
  }

  @Test func theEstimateFollowsTheSpeedOfTheMachine() {
    let ids: [String] = DefaultScenario.all.map(\.id)
    func estimate(after elapsed: Duration) -> Duration {
      DefaultScenario.timeLeft(for: [ids[9]], after: Array(ids[..<9]), in: elapsed)
    }
    #expect(estimate(after: .seconds(300)) > estimate(after: .seconds(30)) * 3)
    #expect(DefaultScenario.timeLeft(for: [], after: ids, in: .seconds(100)) == .zero)
  }

  @Test(arguments: [["--only", "10"], ["--all"], ["--only", "99"]])
  func aScenarioThatTheProgramLacksIsRefused(arguments: [String]) {
    #expect(throws: (any Error).self) { try Stress<DefaultScenarios>.parse(arguments) }
  }

  @Test func eachProgramHasItsScenariosOnce() {
    #expect(AllScenarios.scenarios.map { $0.id }.sorted() == scenarioIDs.sorted())
    #expect(DefaultScenarios.scenarios.map { $0.id } == DefaultScenario.all.map(\.id))
    #expect(DefaultScenario.all.map(\.id) == Headline.all.map(\.scenario) + ["11-endtoend"])
  }

  @Test func theScriptKnowsEachOption() throws {
    let help: String = try Tool.output(Checkout.current.root.path + "/script/stress", ["--help"])
    let options: Regex<Substring> = /--[a-z-]+/
    let known: Set<Substring> = Set(help.matches(of: options).map(\.output))
    let own: [Substring] = Stress<AllScenarios>.helpMessage().matches(of: options).map(\.output)
    #expect(known == Set(own).union(["--with-peers"]))
  }
}
