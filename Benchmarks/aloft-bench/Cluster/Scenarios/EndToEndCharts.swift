import BenchHarness
import BenchSupport

/// The seconds around the kill, as the clients saw them.
extension EndToEndRig {
  /// That of the clients' counts.
  private static let slice = Duration.milliseconds(100).nanoseconds

  func draw(_ heading: String, killed: UInt64, back: UInt64, during run: ClosedRange<UInt64>) throws
  {
    guard let charts = context.charts else { return }
    // Two thirds of the width are after the kill, and show all of the recovery.
    let slices: Int = 1 + Int((back - killed) / Self.slice) / 35
    let width: UInt64 = UInt64(slices) * Self.slice
    var (rate, half, slow): ([Chart.Point], [Chart.Point], [Chart.Point]) = ([], [], [])
    for step in -20..<40 {
      // One moment within each slice: a process of clients has slices of its own.
      let moment = killed.advanced(by: step * Int(width) + Int(Self.slice) / 2)
      guard run.contains(moment - Self.slice), run.contains(moment + width) else { continue }
      let end: UInt64 = moment + width - Self.slice + 1
      let reply = try fleet.run(.latencies(from: moment, to: end, isInside: true))
      var latencies = Latencies()
      latencies.add(reply)
      let at = seconds(from: killed, to: (moment + end) / 2)
      let isEmpty = latencies.count == 0
      func point(_ percentile: Double) -> Chart.Point {
        Chart.Point(x: at, y: isEmpty ? .nan : latencies.microseconds(percentile) / 1e6)
      }
      rate.append(Chart.Point(x: at, y: Double(latencies.count) * 1e9 / Double(width)))
      half.append(point(50))
      slow.append(point(99))
    }
    guard let first = rate.first?.x, let last = rate.last?.x else { return }
    let away = try away(since: killed, from: first, to: last)
    func add(_ title: String, _ y: ChartAxis, _ series: [Chart.Series]) {
      charts.add(
        Chart(
          heading: "A kill -9 of \(heading): \(plan.nodes) nodes on one machine, and "
            + "\(plan.clients) clients with a session each",
          title: title, x: ChartAxis(.seconds), y: y, series: series,
          events: [.init(x: 0, name: "kill")]))
    }
    add("Requests answered", ChartAxis(.perSecond), [.init(name: "requests", points: rate)])
    add(
      "From a request to its answer", ChartAxis(.seconds, .logarithmic),
      [.init(name: "p50", points: half), .init(name: "p99", points: slow)])
    add("Clients without their session", ChartAxis(.count("clients")), [away])
  }

  /// Those of the dead node, until each has its session at another one.
  private func away(
    since killed: UInt64, from first: Double, to last: Double
  ) throws -> Chart.Series {
    let times = try fleet.run(.returns(since: killed)).times.sorted()
    var points = [Chart.Point(x: first, y: 0), Chart.Point(x: 0, y: 0)]
    // As many steps as can be seen.
    for index in stride(from: 0, to: times.count, by: max(1, times.count / 100)) {
      let at = index == 0 ? 0 : seconds(from: killed, to: times[index])
      points.append(Chart.Point(x: at, y: Double(times.count - index)))
    }
    if let end = times.last {
      points.append(Chart.Point(x: seconds(from: killed, to: end), y: 0))
    }
    points.append(Chart.Point(x: max(last, points.last!.x), y: 0))
    return Chart.Series(name: "clients", points: points)
  }

  private func seconds(from killed: UInt64, to moment: UInt64) -> Double {
    (Double(moment) - Double(killed)) / 1e9
  }
}
