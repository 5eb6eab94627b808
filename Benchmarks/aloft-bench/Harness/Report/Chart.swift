import BenchSupport
import Glibc
import Synchronization

/// What people would rather see than read, on the report's page. A scenario draws it beside its
/// figures, which stay as they are.
package struct Chart: Sendable {
  package struct Point: Sendable, Equatable {
    package var x: Double
    /// NaN where nothing was measured: a line has a gap there.
    package var y: Double

    package init(x: Double, y: Double) {
      self.x = x
      self.y = y
    }
  }

  package struct Series: Sendable {
    package enum Form: Sendable {
      case line
      /// A column at each x; those of several series stand on top of each other.
      case columns
      /// A short stroke at each x, across the column: what is held against it.
      case strokes
    }

    package var name: String
    var form = Form.line
    package var points: [Point]

    package init(name: String, form: Form = .line, points: [Point]) {
      self.name = name
      self.form = form
      self.points = points
    }
  }

  /// Something that happened, at an x.
  package struct Event: Sendable {
    package var x: Double
    package var name: String

    package init(x: Double, name: String) {
      self.x = x
      self.name = name
    }
  }

  /// Charts that follow each other and have the same heading stand together.
  var heading: String
  package var title: String
  package var x: ChartAxis
  package var y: ChartAxis
  /// Four at most: so many colours and strokes the page has.
  package var series: [Series]
  package var events: [Event] = []

  package init(
    heading: String, title: String, x: ChartAxis, y: ChartAxis, series: [Series],
    events: [Event] = []
  ) {
    self.heading = heading
    self.title = title
    self.x = x
    self.y = y
    self.series = series
    self.events = events
  }
}

/// The charts of one run of a scenario.
package final class Charts: Sendable {
  private let charts = Mutex<[Chart]>([])

  package var all: [Chart] { charts.withLock { $0 } }

  /// In the place of an earlier one with the same title: of several rounds the last is drawn.
  package func add(_ chart: Chart) {
    charts.withLock { charts in
      let former = charts.firstIndex { $0.heading == chart.heading && $0.title == chart.title }
      if let former { charts[former] = chart } else { charts.append(chart) }
    }
  }
}

extension Chart {
  /// Latencies by percentile: a scale on which each nine takes as much room as the one before.
  package static func latencies(
    _ heading: String, _ title: String, _ all: [(name: String, latencies: Latencies)]
  ) -> Chart {
    Chart(
      heading: heading, title: title, x: ChartAxis(.percent, .nines),
      y: ChartAxis(.seconds, .logarithmic),
      series: all.map { Series(name: $0.name, points: $0.latencies.curve) })
  }
}

extension Latencies {
  /// By percentile, in seconds: as far as ten values lie beyond, for less tell of chance.
  package var curve: [Chart.Point] {
    let partsOfNine = 16.0
    let end = Int(log10(max(1, Double(count) / 10)) * partsOfNine)
    return (0...end).map { part in
      let percent = 100 * (1 - pow(10, -Double(part) / partsOfNine))
      return Chart.Point(x: percent, y: microseconds(percent) / 1e6)
    }
  }
}
