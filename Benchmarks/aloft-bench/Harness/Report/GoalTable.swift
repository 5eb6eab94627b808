/// How far each figure of ours is from its goal. No verdict depends on it.
package struct GoalTable {
  private struct Entry {
    let row: Report.Row
    let goal: Expectation.Bar
    let isReached: Bool

    /// As a share of the goal, unless that is 0.
    var distance: String {
      if isReached { return "reached" }
      switch goal {
      case .asMuchAs: return "short"
      case .atLeast(let wanted), .atMost(let wanted), .exactly(let wanted):
        let gap: Double = abs(row.median - wanted)
        let size: String =
          wanted == 0 ? Report.number(gap, row.figure.unit) : Report.percent(gap / wanted * 100)
        return size + (row.median < wanted ? " short" : " over")
      }
    }
  }

  static let title: String = "Goals, which are no part of the verdict"
  static let columns: [String] = ["figure", "ours", "quartiles", "goal", "distance", "config"]

  private let entries: [Entry]

  package init(_ rows: [Report.Row], system: String) {
    entries = rows.filter { $0.figure.system == system }.compactMap { row in
      guard let goal: Expectation = goals.first(where: { $0.covers(row.figure) }),
        let isReached: Bool = Report.isMet(row, goal, among: rows)
      else { return nil }
      return Entry(row: row, goal: goal.bar, isReached: isReached)
    }
  }

  /// A sentence; nil if no figure has a goal.
  var tally: String? {
    entries.isEmpty
      ? nil : "Goals reached: \(entries.count(where: \.isReached)) of \(entries.count)."
  }

  /// The cells under `columns`, for each scenario that has any.
  package var sections: [(scenario: String, lines: [[String]])] {
    scenarioIDs.compactMap { scenario in
      let lines: [[String]] = entries.filter { $0.row.figure.scenario == scenario }.map { entry in
        let figure: Figure = entry.row.figure
        return [
          figure.figure, Report.number(entry.row.median, figure.unit), entry.row.quartilesText,
          Report.bar(entry.goal, figure.unit), entry.distance, figure.config,
        ]
      }
      return lines.isEmpty ? nil : (scenario, lines)
    }
  }

  var text: String {
    guard let tally else { return "" }
    let tables: [String] = sections.map { scenario, lines in
      "  \(scenario)\n"
        + ([Self.columns] + lines).map { "  " + Report.padded($0, [-28, 10, 11, 11, 13, -1]) }
        .joined()
    }
    return "\n\(Self.title)\n\(tables.joined())\(tally)\n"
  }
}
