import BenchSupport

/// One of the systems that do the same work.
package struct Contender {
  /// As in the figures: `aloft`, `go`.
  package var name: String
  package var measure: () throws -> [Line]

  package init(name: String, measure: @escaping () throws -> [Line]) {
    self.name = name
    self.measure = measure
  }
}

/// Systems that do the same work in turn, round after round: what slows the machine down for a
/// while slows all of them. A ratio is the median of the ratios of single rounds.
package struct Turns {
  private var values: [String: [String: [Double]]] = [:]
  private var units: [String: String] = [:]
  private var order: [String] = []

  /// In a run of everything, rounds beyond the third begin only within this time, so that a slow
  /// machine doesn't take much longer.
  private static let moreRoundsWithin: Duration = .seconds(4)

  /// The first contender is ours. A peer that fails is left out with a note; ours may not.
  package static func figures<S: Scenario>(
    _ scenario: S, _ context: RunContext, config: String, rounds: Int, isHeadline: Bool = false,
    _ contenders: [Contender]
  ) throws -> [Figure] {
    let turns = try Turns(
      "\(S.id) \(config)", context, rounds: rounds, isHeadline: isHeadline, contenders)
    return contenders.flatMap { contender in
      let others = contenders.map(\.name).filter { $0 != contenders[0].name }
      let ratios =
        contender.name == contenders[0].name ? turns.ratios(of: contender.name, to: others) : []
      return (turns.lines(of: contender.name) + ratios).map {
        scenario.figure(
          context, system: contender.name, config: config, $0.name, $0.value, $0.unit)
      }
    }
  }

  private(set) var leftOut: Set<String> = []

  package init() {}

  /// Runs the rounds. The first `ours` contenders may not fail.
  /// - Parameter isHeadline: whether all rounds run, however long they take.
  package init(
    _ title: String, _ context: RunContext, rounds: Int, ours: Int = 1, isHeadline: Bool = false,
    _ contenders: [Contender]
  ) throws {
    let required: [String] = contenders.prefix(ours).map(\.name)
    var racing = contenders
    let end = ContinuousClock.now + Self.moreRoundsWithin
    for round in 0..<rounds {
      if round >= 3, !context.isChosen, !isHeadline, ContinuousClock.now > end { break }
      // Who goes first changes, or the second would always find the warmer machine.
      for place in racing.indices {
        let contender = racing[(place + round) % racing.count]
        context.progress.detail("round \(round + 1) of \(rounds), \(contender.name)")
        do {
          add(try contender.measure(), of: contender.name)
        } catch  where !required.contains(contender.name) {
          context.progress.note("\(title): without \(contender.name): \(error)")
          leaveOut(contender.name)
        }
      }
      racing.removeAll { leftOut.contains($0.name) }
    }
  }

  /// The median of the rounds' ratios of one figure, and from three rounds on their quartiles.
  package func ratio(_ name: String, _ figure: String, of system: String, to peer: String) -> [Line]
  {
    let pairs = zip(values[system]?[figure] ?? [], values[peer]?[figure] ?? [])
    return Self.ratio(name, rounds: pairs.filter { $0 > 0 && $1 > 0 }.map { $0 / $1 })
  }

  /// The same of ratios that the caller has taken.
  package static func ratio(_ name: String, rounds ratios: [Double]) -> [Line] {
    if ratios.isEmpty { return [] }
    let median: Line = (name, Quantiles.median(ratios), "x")
    if ratios.count < 3 { return [median] }
    // Tukey's hinges: the medians of both halves, each with the middle value.
    let sorted: [Double] = ratios.sorted()
    let half: Int = (sorted.count + 1) / 2
    return [
      median, (name + "_q1", Quantiles.median(Array(sorted.prefix(half))), "x"),
      (name + "_q3", Quantiles.median(Array(sorted.suffix(half))), "x"),
    ]
  }

  package mutating func leaveOut(_ system: String) {
    leftOut.insert(system)
    values[system] = nil
  }

  package mutating func add(_ lines: [Line], of system: String) {
    for line in lines {
      if units.updateValue(line.unit, forKey: line.name) == nil { order.append(line.name) }
      values[system, default: [:]][line.name, default: []].append(line.value)
    }
  }

  /// One line for each figure, of all its rounds.
  package func lines(of system: String) -> [Line] {
    order.compactMap { name in
      guard let rounds = values[system]?[name] else { return nil }
      return (name, Self.summary(of: name, rounds), units[name]!)
    }
  }

  /// The median, unless that would hide a bad round.
  private static func summary(of name: String, _ rounds: [Double]) -> Double {
    if accountingFigures.contains(name) || failures.contains(name) { return rounds.reduce(0, +) }
    return name == "connections_held" ? rounds.min()! : Quantiles.median(rounds)
  }

  private static let failures: Set<String> = ["refused", "connects_failed", "timeouts"]

  /// The ratio's name for a time of which less is better; nil of other figures.
  static func ratioName(_ figure: String, to peer: String) -> String? {
    let times = [
      "p99_us": "p99", "recovery_ms": "recovery", "formation_ms": "formation",
      "server_cpu_us": "server_cpu", "cpu_ns": "cpu", "idle_cpu_ms": "idle_cpu",
    ]
    let name = times[figure] ?? (figure == "detect_p50_ms" ? "detect_p50" : nil)
    return name.map { "\($0)_ratio_to_\(peer.figureName)" }
  }

  /// How many times as fast as each peer: `ratio_to_go`, by the first rate that both have. And how
  /// long ours take beside theirs, where both have a latency: `p99_ratio_to_go`.
  package func ratios(of system: String, to peers: [String]) -> [Line] {
    guard let ours = values[system] else { return [] }
    return peers.flatMap { peer -> [Line] in
      guard let theirs = values[peer] else { return [] }
      func rounds(_ name: String) -> [Double] {
        zip(ours[name] ?? [], theirs[name] ?? []).filter { $1 > 0 }.map { $0 / $1 }
      }
      var lines: [Line] = []
      let rate = order.first { $0.hasSuffix("_per_s") && theirs[$0] != nil && ours[$0] != nil }
      if let rate { lines += Self.ratio("ratio_to_\(peer.figureName)", rounds: rounds(rate)) }
      for name in order {
        guard let ratioName = Self.ratioName(name, to: peer) else { continue }
        lines += Self.ratio(ratioName, rounds: rounds(name))
      }
      return lines
    }
  }
}
