/// A bar or a goal for a figure of Aloft's: a ratio to what ran in turn with it, or something
/// that doesn't depend on the machine, such as bytes, counts, and times that users feel.
package struct Expectation: Sendable {
  package enum Bar: Sendable, Equatable {
    case atLeast(Double)
    case atMost(Double)
    case exactly(Double)
    /// As much as another figure of the same scenario, config and system.
    case asMuchAs(figure: String)

    package func isMet(by value: Double) -> Bool? {
      switch self {
      case .atLeast(let bar): value >= bar
      case .atMost(let bar): value <= bar
      case .exactly(let bar): value == bar
      case .asMuchAs: nil
      }
    }
  }

  package var scenario: String
  /// Words that must all be in the figure's config; none: any config.
  package var config: String = ""
  package var figure: String
  package var bar: Bar

  package init(scenario: String, config: String = "", figure: String, bar: Bar) {
    self.scenario = scenario
    self.config = config
    self.figure = figure
    self.bar = bar
  }

  package func covers(_ other: Figure) -> Bool {
    other.scenario == scenario && other.figure == figure && other.hasWords(config)
  }
}

extension Figure {
  /// Whether all these words are in its config.
  func hasWords(_ words: String) -> Bool { config.hasWords(words) }
}

/// Figures that count faults: Aloft's must be 0, or the run itself fails.
let accountingFigures: Set<String> = [
  "lost", "lost_after_churn", "lost_acked", "mismatched", "mismatched_after_churn", "duplicated",
  "out_of_order", "unaccounted", "unaccounted_after_churn", "unaccepted",
  "unaccepted_after_churn", "connections_after_drain", "churn_lost",
]
