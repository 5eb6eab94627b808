import BenchSupport

/// One kind of work, done for real: it starts what it needs, measures, checks that everything is
/// accounted for, and stops all it started.
package protocol Scenario: SendableMetatype {
  /// The name in docs and in the figures, such as `10-echo`.
  static var id: String { get }
  static var title: String { get }

  /// Whether `--shared` measures it again while other programs compute.
  static var runsShared: Bool { get }

  init()
  func run(_ context: RunContext) throws -> [Figure]
}

extension Scenario {
  package static var runsShared: Bool { false }

  package func figure(
    _ context: RunContext, system: String, config: String, _ name: String, _ value: Double,
    _ unit: String
  ) -> Figure {
    Figure(
      system: system, scenario: Self.id, config: config, figure: name, value: value, unit: unit,
      run: context.run)
  }
}

/// Some shapes of a scenario could not be measured: what the others gave is kept.
package struct PartFailure: Error, CustomStringConvertible {
  package var figures: [Figure]
  package var reasons: [String]
  /// What didn't answer in time, which may be the machine's fault.
  package var late: [String] = []
  package var description: String { (reasons + late).joined(separator: "; ") }
}

/// Measures part after part. One that fails does not take the others with it.
package func measureEach<Part>(
  _ parts: [Part], name: (Part) -> String, _ measure: (Part) throws -> [Figure]
) throws -> [Figure] {
  var figures: [Figure] = []
  var (reasons, late): ([String], [String]) = ([], [])
  for part in parts {
    do {
      figures += try measure(part)
    } catch let error as LateError {
      late.append("\(name(part)): \(error)")
    } catch {
      reasons.append("\(name(part)): \(error)")
    }
  }
  guard reasons.isEmpty && late.isEmpty else {
    throw PartFailure(figures: figures, reasons: reasons, late: late)
  }
  return figures
}

/// What a scenario is told, and where it tells how far it is.
package struct RunContext {
  /// Every size and time at least ten times smaller.
  package var quick: Bool
  /// The scenario was asked for by name, so it may take longer than its share of a whole run.
  package var isChosen = false
  /// Counted from 1.
  package var run: Int
  /// What stands in Aloft's place: another server only while the bench itself is developed.
  package var server: ServerKind
  package var machine: Machine
  package var progress: Progress
  /// For what is to be drawn; nil when nobody will look.
  package var charts: Charts?
  /// Those of `--parts`.
  package var partWords: Set<Substring>?
  /// That of `--connections`.
  package var connections: Int?
  /// The scenario's `DefaultScenario.parts`, if this is the default run.
  var defaultParts: [String]?

  /// Whether this is the default run, which has only the parts of the report's first page.
  package var isAbridged: Bool { defaultParts != nil }

  /// All parts, or in an abridged run the default ones.
  package func included<Part>(_ parts: [Part], name: (Part) -> String) -> [Part] {
    parts.filter { defaultParts?.contains(where: name($0).hasWords) != false }
  }

  /// Says once that a peer or a part is left out, and how to get it.
  package func noteMissing(_ name: String, addedBy command: String = "script/stress --with-peers") {
    progress.noteOnce("  without \(name): \(machine.advice(command))")
  }

  /// The parts whose names have one of `partWords`; without those, all that are included.
  package func chosen<Part>(_ parts: [Part], name: (Part) -> String) throws -> [Part] {
    guard let partWords else { return included(parts, name: name) }
    let found: [Part] = parts.filter { !partWords.isDisjoint(with: name($0).split(separator: " ")) }
    guard found.isEmpty else { return found }
    throw BenchError(
      "no part has a word of --parts \(partWords.sorted().joined(separator: ",")): choose from "
        + parts.map(name).joined(separator: "; "))
  }

  /// `--quick --all` has no time for peers that take seconds to start or to give up.
  package var hasTimeForSlowPeers: Bool { !quick || isChosen || isAbridged }

  /// How often systems take turns: often enough for a median where there is somebody to compare
  /// with.
  package func rounds(of contenders: Int) -> Int { contenders > 1 ? size(5, quick: 1) : 1 }

  /// The larger or the smaller size.
  package func size<T>(_ full: T, quick small: T) -> T { quick ? small : full }
}
