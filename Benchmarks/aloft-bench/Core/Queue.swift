import BenchCoreWorkloads
import BenchHarness
import BenchSupport

/// Mailboxes under load: every message carries its sender and number, and is held against what must
/// come next at its receiver. Go's channels and Erlang's processes do the same in turn.
package struct QueueScenario: Scenario {
  package static let id = "4-queue"
  package static let title = "Queue handling"
  package static let runsShared = true

  /// Records that Go's channels hold in all: the default windows of two loops. A larger window
  /// raises it.
  private static let room: Int = 16_384

  /// Who sends, and how.
  private struct Part {
    var producers: Int
    /// 0: on the event loops. Else threads of their own, which gather so many messages at a time.
    var batch: Int
    /// Records of 64 bytes in a message, for Aloft and its peers alike.
    var pack: Int = 1

    func config(_ shape: QueueShape) -> String {
      let how: String =
        pack > 1
        ? "packed pack=\(pack) from=\(batch == 0 ? "tasks" : "threads")"
        : batch == 0 ? "on-loops batch=1" : "on-threads batch=\(batch)"
      return "receivers=\(shape.receivers) producers=\(producers) \(how)"
        + " messages=\(shape.messages) bytes=64 capacity=\(shape.capacity) loops=\(shape.loops)"
        + (pack > 1 ? "" : " window=\(shape.window)") + " in-process closed-loop"
    }

    func run(_ shape: QueueShape) async throws -> QueueOutcome {
      switch (pack, batch) {
      case (1, 0): try await runQueueOnLoops(shape)
      case (1, _): try await runQueueFromThreads(shape, batch: batch)
      case (_, 0): try await runPackedQueueOnLoops(shape, pack: pack)
      default: try await runPackedQueueFromThreads(shape, pack: pack)
      }
    }
  }

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    let all = [
      Part(producers: 2, batch: 0), Part(producers: 100, batch: 0), Part(producers: 2, batch: 256),
      Part(producers: 100, batch: 256), Part(producers: 2, batch: 1),
      Part(producers: 2, batch: 0, pack: 64), Part(producers: 100, batch: 0, pack: 64),
      Part(producers: 2, batch: 0, pack: 256), Part(producers: 100, batch: 0, pack: 256),
      Part(producers: 2, batch: 256, pack: 256), Part(producers: 100, batch: 256, pack: 256),
    ]
    let parts: [Part] = try context.chosen(all) { $0.config(shape($0)) }
    let peers = PeerProgram.start([.go, .otp], context)
    return try measureEach(parts, name: { $0.config(shape($0)) }) { part in
      var shape = shape(part)
      shape.messages = context.size(10_000_000, quick: 1_000_000)
      let config = part.config(shape)
      context.progress.step("\(Self.id) \(config)")
      let ours = Contender(name: "aloft") { [shape] in
        lines(try waitFor { try await part.run(shape) })
      }
      var others = peers.map { peer in
        // Some tenths of a second of each.
        let messages = shape.messages / (peer.kind == .otp ? 20 : 4) * (part.pack > 1 ? 4 : 1)
        let order: String =
          "queue \(shape.receivers) \(shape.producers) \(messages) \(part.pack)"
          + (peer.kind == .go ? " \(max(Self.room, shape.window))" : "")
        return Contender(name: peer.kind.rawValue) { try peer.measure(order) }
      }
      let isBesideTwo: Bool = part.pack > 1 && part.batch > 0 && part.producers > 2
      if isBesideTwo {
        shape.producers = 2
        let two = Contender(name: "two-threads") { [shape] in
          lines(try waitFor { try await part.run(shape) })
        }
        others.insert(two, at: 0)
      }
      // A packed round is short, and its rate depends on where the host has put the cores.
      let isLonger: Bool = part.pack > 1 && context.isChosen && !context.quick
      let rounds: Int = isLonger && !others.isEmpty ? 9 : context.rounds(of: 1 + others.count)
      let turns = try Turns(
        "\(Self.id) \(config)", context, rounds: rounds, ours: isBesideTwo ? 2 : 1, [ours] + others)
      return ([ours] + others).map(\.name).flatMap { system in
        let ratios: [Line] = system == ours.name ? ratios(turns, to: others.map(\.name)) : []
        return (turns.lines(of: system) + ratios).map {
          figure(context, system: system, config: config, $0.name, $0.value, $0.unit)
        }
      }
    }
  }

  private func ratios(_ turns: Turns, to peers: [String]) -> [Line] {
    peers.flatMap { peer in
      turns.ratio("ratio_to_\(peer.figureName)", "msgs_per_s", of: "aloft", to: peer)
        + turns.ratio("p99_ratio_to_\(peer.figureName)", "p99_us", of: "aloft", to: peer)
        + turns.ratio("cpu_ratio_to_\(peer.figureName)", "cpu_ns", of: "aloft", to: peer)
    }
  }

  private func shape(_ part: Part) -> QueueShape {
    var shape = QueueShape()
    shape.producers = part.producers
    if part.pack > 1 {
      // As many packs wait as in a channel of the Go peer.
      shape.capacity = Self.room / part.pack / shape.receivers + 1
    } else if part.batch > 0 {
      // A thread that has to wait gives its core up, which pays only if it then has much to send.
      while shape.window < part.producers * 1_024 { shape.window *= 2 }
    }
    return shape
  }

  private func lines(_ outcome: QueueOutcome) -> [Line] {
    var latencies = Latencies()
    latencies.add(nanoseconds: outcome.latencies)
    let rate = Double(outcome.sent) / outcome.seconds
    let used = Double(outcome.processorNanoseconds) / Double(outcome.sent)
    var values: [Line] = [("msgs_per_s", rate, "1/s"), ("cpu_ns", used, "ns")]
    values += latencies.figures.map { ($0.name, $0.microseconds, "us") }
    values += [
      ("lost", Double(outcome.lost), "messages"),
      ("duplicated", Double(outcome.duplicated), "messages"),
      ("out_of_order", Double(outcome.outOfOrder), "messages"),
      ("refused", Double(outcome.refused), "messages"),
    ]
    return values
  }
}
