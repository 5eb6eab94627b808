// The report's arithmetic and the lines it writes, without any load.
import BenchCore
import BenchExtra
import BenchHarness
import BenchSupport
import Foundation
import Testing
import aloft_bench

private func figure(
  _ name: String, _ value: Double, config: String = "conns=64 pipeline=1 closed-loop",
  system: String = "aloft", run: Int = 1
) -> Figure {
  Figure(
    system: system, scenario: "10-echo", config: config, figure: name, value: value, unit: "1/s",
    run: run)
}

@Test func medianAndSpread() {
  #expect(Quantiles.median([]) == 0)
  #expect(Quantiles.median([3]) == 3)
  #expect(Quantiles.median([9, 1, 5]) == 5)
  #expect(Quantiles.median([4, 1, 2, 9]) == 3)
  #expect(Quantiles.spreadPercent([90, 100, 110]) == 20)
  #expect(Quantiles.spreadPercent([0, 0]) == 0)
}

@Test func aJSONLineHasTheKeysOfTheDocsInOrder() {
  let line = figure("ops_per_s", 1.25e7).jsonLine
  #expect(
    line == #"{"system":"aloft","scenario":"10-echo","config":"conns=64 pipeline=1 closed-loop""#
      + #","figure":"ops_per_s","value":12500000,"unit":"1/s","run":1}"#)
}

@Test(arguments: [0, -3, 0.125, 1e-9, 3.5e20, 123_456.75])
func aJSONLineReadsBackAsItself(value: Double) throws {
  let written = figure("x", value, config: "quote \" slash \\ line \n end")
  let read = try JSONDecoder().decode(Figure.self, from: Data(written.jsonLine.utf8))
  #expect(read.value == value)
  #expect(read.config == written.config)
}

@Test func aFigureThatIsNoNumberIsNull() {
  #expect(figure("x", .infinity).jsonLine.contains(#""value":null"#))
}

@Test func runsOfOneFigureBecomeOneRow() throws {
  let report = Report(
    figures: [1, 2, 3].map { figure("ops_per_s", Double($0) * 100, run: $0) }, system: "aloft",
    runs: 3)
  let row = try #require(report.rows.first)
  #expect(report.rows.count == 1)
  #expect(row.median == 200)
}

@Test func aBarIsMetOrMissedByTheMedian() {
  let expected = BenchHarness.Expectation(
    scenario: "10-echo", config: "conns=64", figure: "ops_per_s", bar: .atLeast(100))
  let row = Report.Row(figure: figure("ops_per_s", 0), values: [90, 105, 110])
  #expect(expected.covers(row.figure))
  #expect(!expected.covers(figure("ops_per_s", 0, config: "conns=640")))
  #expect(Report.isMet(row, expected, among: []) == true)
  let low = Report.Row(figure: figure("ops_per_s", 0), values: [90, 99, 110])
  #expect(Report.isMet(low, expected, among: []) == false)
}

@Test func aBarMayBeAnotherFigure() {
  let expected = BenchHarness.Expectation(
    scenario: "10-echo", figure: "held", bar: .asMuchAs(figure: "wanted"))
  let held = Report.Row(figure: figure("held", 10), values: [10])
  let wanted = Report.Row(figure: figure("wanted", 11), values: [11])
  #expect(Report.isMet(held, expected, among: [held, wanted]) == false)
  #expect(Report.isMet(held, expected, among: [held]) == nil)
}

@Test func onlyCountedFaultsFailTheRun() {
  let figures = [figure("lost", 0), figure("lost", 2, run: 2), figure("ops_per_s", 7)]
  let faults = Report(figures: figures, system: "aloft", runs: 2).faults
  #expect(faults.map(\.run) == [2])
}

@Test func whatAPeerLosesIsToldAndNoFault() {
  let report = Report(
    figures: [figure("lost", 0), figure("lost", 2, system: "zeromq")], system: "aloft", runs: 1)
  #expect(report.faults.isEmpty)
  #expect(report.verdict(report.rows).contains("ZeroMQ had lost = 2"))
}

@Test func everyExpectationNamesAScenario() {
  let known = Set(AllScenarios.scenarios.map { $0.id })
  #expect(expectations.allSatisfy { known.contains($0.scenario) })
  #expect(goals.allSatisfy { known.contains($0.scenario) })
  #expect(Headline.all.allSatisfy { known.contains($0.scenario) })
}

/// A speed says as much of the processor as of Aloft. Only the rate that is required of 100,000
/// clients is one, as a goal.
@Test func noBarIsASpeed() {
  let speeds = (expectations + goals).filter {
    $0.figure.hasSuffix("_per_s") || $0.figure.hasSuffix("_ns")
  }
  #expect(
    speeds.map(\.config) == [
      "snapshots connections=100000", "recovery-anywhere connections=100000",
    ])
}

@Test(arguments: [false, true]) func aSharedScenarioIsNoNoise(isShared: Bool) {
  let stolen: Figure = figure("stolen_pct", 90, config: isShared ? "conns=64 shared" : "conns=64")
  let report = Report(figures: [stolen], system: "aloft", runs: 1)
  #expect(report.verdict(report.rows).contains("A NOISY RUN") == !isShared)
}

@Test func aCommandReadsBackAsItself() throws {
  let shape = LoadShape(port: 9, sourceFirst: 0x7f01_0001, sourceCount: 3, connections: 5)
  let commands: [LoadCommand] = [
    .prepare(shape), .closedLoop(warmup: 1, duration: 2, opsMax: 3), .closeAll,
  ]
  for command in commands {
    let line = try JSONEncoder().encode(command)
    #expect(!line.contains(UInt8(ascii: "\n")))
    #expect(try JSONDecoder().decode(LoadCommand.self, from: line) == command)
  }
}

@Test func latenciesOfManyProcessesAddUp() {
  var latencies = Latencies()
  latencies.add(LoadReply(latencyMaxNanoseconds: 40_000, latencies: [[10_000, 98], [20_000, 1]]))
  latencies.add(LoadReply(latencyMaxNanoseconds: 30_000, latencies: [[30_000, 1]]))
  #expect(latencies.count == 100)
  #expect(abs(latencies.microseconds(50) - 10) < 0.02)
  #expect(abs(latencies.microseconds(99) - 20) < 0.04)
  #expect(latencies.figures.last?.microseconds == 40)
}

private func echo(_ kind: ServerKind, ops: [Double], cpu: Double) -> EchoResult {
  let slices = ops.map {
    EchoSlice(
      opsPerSecond: $0, serverCPU: cpu, loadCPU: 1, serverBusy: 100, loadBusy: 50, stolen: 0)
  }
  return EchoResult(kind: kind, slices: slices, latencies: Latencies(), total: LoadReply())
}

@Test func ratiosAreTakenBetweenNeighbouringSlices() {
  // The whole machine was half as fast in the second turn: the ratio does not see it.
  let ours = echo(.aloft, ops: [200, 110, 220], cpu: 4)
  let floor = echo(.floorEpoll, ops: [200, 100, 200], cpu: 5)
  let report = EchoReport(
    shape: EchoShape(connections: 64, pipeline: 1), result: ours, neighbours: [ours, floor])
  let lines = Dictionary(uniqueKeysWithValues: report.figures.map { ($0.name, $0.value) })
  #expect(lines["ratio_to_floor_epoll"] == 1.1)
  #expect(lines["cpu_ratio_to_floor_epoll"] == 1.25)
  #expect(lines["ops_per_s"] == 200)
  #expect(lines["ratio_to_aloft"] == nil)
}

@Test func ratiosAreMediansOfSingleRounds() {
  var turns = Turns()
  // The machine was a tenth as fast in the second round: the ratio does not see it.
  for (ours, theirs) in [(300.0, 100.0), (30, 10), (330, 100)] {
    turns.add([("msgs_per_s", ours, "1/s"), ("p99_us", 5, "us"), ("lost", 1, "1")], of: "aloft")
    turns.add([("msgs_per_s", theirs, "1/s"), ("p99_us", 10, "us")], of: "floor-mutex")
  }
  turns.add([("msgs_per_s", 1, "1/s")], of: "go")
  turns.leaveOut("go")
  let ratios = turns.ratios(of: "aloft", to: ["floor-mutex", "go", "otp"])
  let names: [String] = ["ratio_to_floor_mutex", "p99_ratio_to_floor_mutex"]
  #expect(ratios.map(\.name) == names.flatMap { [$0, $0 + "_q1", $0 + "_q3"] })
  #expect(ratios.map(\.value) == [3, 3, 3.15, 0.5, 0.5, 0.5])
  let ours = turns.lines(of: "aloft")
  #expect(ours.map(\.name) == ["msgs_per_s", "p99_us", "lost"])
  #expect(ours.map(\.value) == [300, 5, 3], "faults add up")
}

@Test func oneBadRoundOfConnectionsShows() {
  var turns = Turns()
  for failed in [0.0, 7, 0] {
    turns.add(
      [("connections_held", 100 - failed, "1"), ("connects_failed", failed, "1")], of: "aloft")
  }
  #expect(turns.lines(of: "aloft").map(\.value) == [93, 7])
}

@Test func atAFixedRateThereIsNoRatio() {
  let ours = echo(.aloft, ops: [100], cpu: 4)
  let shape = EchoShape(connections: 64, pipeline: 1, rate: 100)
  let report = EchoReport(shape: shape, result: ours, neighbours: [ours])
  #expect(!report.figures.contains { $0.name.hasPrefix("ratio") })
  #expect(shape.config == "conns=64 pipeline=1 bytes=64 open-loop rate=100")
}

@Test func partsThatWorkedSurviveThoseThatFailed() {
  #expect {
    try measureEach([1, 2, 3, 4], name: { "part \($0)" }) { part in
      if part == 2 { throw BenchError("broken") }
      if part == 4 { throw LateError("late") }
      return [figure("x", Double(part))]
    }
  } throws: { error in
    guard let error = error as? PartFailure else { return false }
    return error.figures.map(\.value) == [1, 3] && error.reasons == ["part 2: broken"]
      && error.late == ["part 4: late"]
  }
}

/// A child that sleeps for good, and one that ends.
@Test func anAnswerThatNeverComesIsLateAndAChildThatEndedIsNot() throws {
  let sleeper = try Child(path: "/bin/sleep", arguments: ["600"], cpu: nil)
  var patience = Patience(.milliseconds(20), stretches: false)
  #expect(throws: LateError.self) { _ = try sleeper.readLine(&patience) }
  sleeper.stop(grace: .zero)
  let over = try Child(path: "/bin/true", arguments: [], cpu: nil)
  #expect(throws: BenchError.self) { _ = try over.readLine(within: .seconds(60)) }
}

@Test(arguments: [("exit 3", "status 3."), ("kill -KILL $$", "signal 9 (Killed).")])
func aChildThatFailsLeavesItsStatusAndLastWords(end: String, cause: String) throws {
  let script: String = "printf unfinished; echo why >&2; \(end)"
  let child = try Child(path: "/bin/sh", arguments: ["-c", script], cpu: nil)
  child.stop(grace: .seconds(60))
  #expect(child.obituary == "has ended with \(cause) Its last words:\n  | unfinished\n  | why")
  let killed = try Child(path: "/bin/sleep", arguments: ["600"], cpu: nil)
  killed.stop(grace: .zero)
  #expect(killed.obituary == nil)
}

@Test func theMachineSaysWhatItsStepsCost() {
  let machine = Machine.read()
  let costs = MachineCosts.measure(machine)
  #expect(costs.systemCall > 0)
  #expect((costs.wakeup == nil) == (machine.cores.count == 1) && costs.wakeup != 0)
  #expect(costs.line != 0)
  let text = costs.text(cores: machine.cores.count)
  #expect(text.contains(costs.processor) && text.contains("a system call takes"))
}
