import BenchCore
import BenchHarness

/// 64 bytes there and back, beside plain C servers and SwiftNIO on the same core with the same
/// load: the servers take turns in short slices, so that a noisy minute hits all of them.
package struct EchoScenario: Scenario {
  package static let id = "10-echo"
  package static let title = "Echo over TCP"
  package static let runsShared = true

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    var shapes: [EchoShape] = []
    for connections in context.size([1, 64, 1_000, 10_000], quick: [1, 64, 1_000]) {
      for pipeline in [1, 16] {
        shapes.append(EchoShape(connections: connections, pipeline: pipeline))
      }
    }
    shapes += [
      EchoShape(connections: 1, pipeline: 1, busyPoll: true),
      EchoShape(connections: 1_000, pipeline: 1, rate: 40_000),
    ]
    return try measureEach(shapes.filter { fits($0, context) }, name: \.config) {
      try measure($0, context)
    }
  }

  /// One server process and one load process each hold every connection.
  private func fits(_ shape: EchoShape, _ context: RunContext) -> Bool {
    let fits = shape.connections + SpreadPlan.reserve <= context.machine.descriptorsMax
    if !fits {
      context.progress.noteOnce("\(Self.id) \(shape.config): more than a process may hold")
    }
    return fits
  }

  private func measure(_ shape: EchoShape, _ context: RunContext) throws -> [Figure] {
    context.progress.step("\(Self.id) \(shape.config)")
    var lanes = try lanes(for: shape, context)
    let all = lanes
    defer { all.forEach { $0.stop() } }
    /// A peer that fails is left out; ours may not.
    func each(_ body: (EchoLane) throws -> Void) throws {
      for lane in lanes {
        do {
          try body(lane)
        } catch  where lane.kind != context.server {
          context.progress.note(
            "\(Self.id) \(shape.config): without \(lane.kind.rawValue): \(error)")
          lanes.removeAll { $0 === lane }
        }
      }
    }
    try each { try $0.open(shape) }
    for slice in 1...context.size(context.isChosen ? 15 : 5, quick: 1) {
      try each { lane in
        context.progress.detail("slice \(slice) \(lane.kind.rawValue)")
        try lane.slice(shape, timing: context.size(.full(shape), quick: .quick))
      }
    }
    let results = lanes.map { $0.result() }
    context.charts?.add(
      .latencies(
        "TCP echo of \(shape.bytes) bytes: time of a round trip, by percentile", shape.title,
        results.map { ($0.kind.rawValue.title, $0.latencies) }))
    return results.flatMap { result in
      EchoReport(shape: shape, result: result, neighbours: results).figures.map {
        figure(
          context, system: result.kind.rawValue, config: shape.config, $0.name, $0.value, $0.unit)
      }
    }
  }

  private func lanes(for shape: EchoShape, _ context: RunContext) throws -> [EchoLane] {
    var kinds: [ServerKind] = []
    for kind in [context.server, .floorEpoll, .floorUV, .swiftNIO] where !kinds.contains(kind) {
      if let reason = kind.missing(on: context.machine) {
        context.progress.noteOnce("\(Self.id) \(kind.rawValue): \(reason)")
      } else if kind.canBusyPoll || !shape.busyPoll {
        kinds.append(kind)
      }
    }
    let lanes = try kinds.map { try EchoLane($0, shape: shape, machine: context.machine) }
    // A server that spins would take the core from its neighbours: it runs in its slices alone.
    if shape.busyPoll { lanes.forEach { $0.pause() } }
    return lanes
  }
}

package struct EchoShape {
  var connections: Int
  var pipeline: Int
  var busyPoll = false
  /// Requests a second of an open loop, whatever the server does; nil: a closed loop.
  var rate: Double?
  let bytes = 64

  package init(connections: Int, pipeline: Int, busyPoll: Bool = false, rate: Double? = nil) {
    self.connections = connections
    self.pipeline = pipeline
    self.busyPoll = busyPoll
    self.rate = rate
  }

  package var config: String {
    let loop = rate.map { "open-loop rate=\(Int($0))" } ?? "closed-loop"
    return "conns=\(connections) pipeline=\(pipeline)" + (busyPoll ? " busy-poll" : "")
      + " bytes=\(bytes) \(loop)"
  }

  var title: String {
    "\(connections) connection\(connections == 1 ? "" : "s"), pipeline \(pipeline)"
      + (busyPoll ? ", busy-polling" : "") + (rate.map { ", \(Int($0)) requests/s" } ?? "")
  }

  func command(_ timing: EchoTiming) -> LoadCommand {
    if let rate { return .openLoop(rate: rate, duration: timing.duration.nanoseconds) }
    return .closedLoop(
      warmup: timing.warmup.nanoseconds, duration: timing.duration.nanoseconds, opsMax: 0)
  }
}

/// How long a slice is: warming up is not measured.
struct EchoTiming {
  var warmup: Duration
  var duration: Duration

  /// With 10,000 connections, a request may be under way for a tenth of a second.
  static func full(_ shape: EchoShape) -> EchoTiming {
    let times = shape.connections < 10_000 ? 1 : 2
    return EchoTiming(warmup: .milliseconds(60) * times, duration: .milliseconds(240) * times)
  }

  static let quick = EchoTiming(warmup: .milliseconds(20), duration: .milliseconds(60))
}
