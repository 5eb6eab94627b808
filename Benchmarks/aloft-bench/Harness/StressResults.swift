/// What a stress test has found so far.
package struct StressResults {
  /// Why a scenario, or a part of it, has no figures.
  package struct Problem {
    package var scenario: String
    package var text: String

    package init(scenario: String, text: String) {
      self.scenario = scenario
      self.text = text
    }
  }

  /// The command and the machine.
  package var heading: String
  package var figures: [Figure] = []
  /// What failed.
  package var broken: [Problem] = []
  /// What got no answer in time while other programs had the processors.
  package var unmeasured: [Problem] = []
  /// The scenarios that were not begun, for lack of time.
  package var skipped: [String] = []
  /// By the scenario's name. The last run is drawn: a median of curves would be nobody's.
  package var charts: [String: [Chart]] = [:]
  /// The time that the scenarios have taken.
  package private(set) var elapsed: Duration = .zero
  /// What other programs took of the processors in that time.
  package private(set) var othersPercent: Double = 0

  package init(heading: String) { self.heading = heading }

  /// Counts a stretch of measuring, in which other programs took `percent` of the processors.
  package mutating func addTime(_ duration: Duration, othersPercent percent: Double) {
    precondition(duration >= .zero, "the clock is monotonic")
    elapsed += duration
    if elapsed > .zero { othersPercent += (percent - othersPercent) * (duration / elapsed) }
  }
}
