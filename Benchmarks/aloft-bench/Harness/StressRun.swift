import BenchSupport
import Foundation

/// Runs one scenario after the other, and keeps what came of them.
final class StressRun {
  private let quick: Bool
  /// The scenarios were asked for by name.
  var areChosen = false
  var isAbridged: Bool = false
  var partWords: Set<Substring>?
  var connections: Int?
  private let server: ServerKind
  private let machine: Machine
  private let draws: Bool
  private let writer: FigureWriter?
  let progress = Progress()
  var results: StressResults

  /// More than this share of the processors, in percent, explains that an answer was late.
  private static let othersMin = 20.0

  /// Whether a quick run has taken its time.
  var isLate: Bool { results.elapsed > .seconds(300) }

  func skip(_ scenario: any Scenario.Type) { results.skipped.append(scenario.id) }

  init(
    quick: Bool, server: ServerKind, machine: Machine, draws: Bool, writer: FigureWriter?,
    results: StressResults
  ) {
    self.quick = quick
    self.server = server
    self.machine = machine
    self.draws = draws
    self.writer = writer
    self.results = results
  }

  /// Says which scenario begins, and in the default run how long the rest will take.
  func announce(_ position: Int, of schedule: [any Scenario.Type]) {
    var line: String = "\n[\(position + 1)/\(schedule.count)] \(schedule[position].title)"
    if isAbridged, !quick {
      let ids: [String] = schedule.map { $0.id }
      let left: Duration = DefaultScenario.timeLeft(
        for: Array(ids[position...]), after: Array(ids[..<position]), in: results.elapsed)
      let seconds: Int = Int((left.seconds / 10).rounded(.up)) * 10
      line += String(format: " (about %d:%02d left)", seconds / 60, seconds % 60)
    }
    progress.note(line)
  }

  func measure(_ scenario: any Scenario.Type, run: Int, isShared: Bool) throws {
    let charts = draws && !isShared ? Charts() : nil
    let context = RunContext(
      quick: quick, isChosen: areChosen, run: run, server: server, machine: machine,
      progress: progress, charts: charts, partWords: partWords,
      connections: connections,
      defaultParts: isAbridged ? DefaultScenario.all.first { $0.id == scenario.id }?.parts : nil)
    let start: ContinuousClock.Instant = .now
    let before = ProcessorTime.now()
    let hogs = isShared ? try Hogs(machine) : nil
    var measured: [Figure] = []
    do {
      measured = try scenario.init().run(context)
    } catch {
      measured = (error as? PartFailure)?.figures ?? []
      let name = "\(scenario.id)\(isShared ? " shared" : ""), run \(run): "
      let others = ProcessorTime.now().takenByOthers(since: before)
      note(error, of: scenario.id, name, isBusy: isShared || others > Self.othersMin)
    }
    hogs?.stop()
    results.addTime(
      start.duration(to: .now), othersPercent: ProcessorTime.now().takenByOthers(since: before))
    if isShared {
      for index in measured.indices { measured[index].config += " " + Figure.shared }
    } else {
      results.charts[scenario.id] = charts?.all
    }
    results.figures += measured
    try writer?.write(measured)
    progress.note("  \(scenario.id) took \(Int(start.duration(to: .now).seconds.rounded())) s")
    printRows(measured, isShared: isShared)
  }

  private func note(_ error: any Error, of scenario: String, _ name: String, isBusy: Bool) {
    var (faults, late) = ([String](), [String]())
    switch error {
    case let error as PartFailure: (faults, late) = (error.reasons, error.late)
    case let error as LateError: late = [error.description]
    default: faults = ["\(error)"]
    }
    if !isBusy {
      faults += late
      late = []
    }
    results.broken += faults.map { .init(scenario: scenario, text: name + $0) }
    results.unmeasured += late.map { .init(scenario: scenario, text: name + $0) }
    for fault in faults { progress.note("FAILED \(name)\(fault)") }
    for text in late { progress.note("not measured: \(name)\(text)") }
  }

  /// Prints a scenario's rows of the first page, or else its figure of the summary.
  private func printRows(_ measured: [Figure], isShared: Bool) {
    let report = Report(figures: measured, system: server.rawValue, runs: 1)
    let rows: [Report.Row] = report.rows
    let tables: [Report.Table] = report.firstPage(rows)
    for table in tables { progress.note(String(table.text.dropLast())) }
    for headline in Summary.keyFigures where tables.isEmpty {
      let entries = headline.entries(rows, system: report.system, isShared: isShared)
      guard !entries.isEmpty else { continue }
      let values = entries.map { "\($0.system.title) \($0.value)" }.joined(separator: ", ")
      progress.note("  \(headline.text): \(values)")
    }
  }

  /// How long the scenarios ran, and what others took of the processors meanwhile.
  var meanwhile: String {
    let others = results.othersPercent
    return "\n  other programs took \(String(format: "%.0f", others)) % of the processors meanwhile"
      + (others > Self.othersMin ? ": only ratios tell something" : "")
      + "\n  the scenarios took \(String(format: "%.1f", results.elapsed.seconds / 60)) minutes"
      + (isAbridged ? "; --all runs their other parts, and further scenarios" : "")
  }
}

/// A program on each core that does nothing but compute.
final class Hogs {
  private let children: [Child]

  init(_ machine: Machine) throws {
    children = try machine.cores.map {
      try Child(path: "/bin/sh", arguments: ["-c", "while :; do :; done"], cpu: $0)
    }
  }

  func stop() { for child in children { child.stop(grace: .zero) } }
}
