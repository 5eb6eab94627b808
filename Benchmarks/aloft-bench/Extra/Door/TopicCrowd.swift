import BenchHarness
import BenchSupport

/// The part of 13-door in which `EventSource` clients read a topic on three nodes, beside the same
/// clients at Nchan.
struct TopicCrowd {
  private let context: RunContext
  private let readers: Int

  init(_ context: RunContext) {
    self.context = context
    // This process has the readers of both systems.
    readers = min(context.size(3_000, quick: 300), (context.machine.descriptorsMax - 200) / 2)
  }

  var config: String { "topic readers=\(readers) bytes=\(TopicServers.eventBytes)" }

  func measure() throws -> [Figure] {
    context.progress.step("\(DoorScenario.id) \(config)")
    var systems: [TopicServers] = [try TopicServers(.aloft, readers: readers, context.machine)]
    defer { for system in systems { system.stop() } }
    if TopicServers.hasNchan {
      do { systems.append(try TopicServers(.nchan, readers: readers, context.machine)) } catch {
        context.progress.note("without nchan: \(error)")
      }
    } else {
      context.noteMissing("nchan")
    }
    let scenario = DoorScenario()
    let memory: [Figure] = systems.map {
      scenario.figure(
        context, system: $0.kind.rawValue, config: config, "bytes_per_reader", $0.bytesPerReader,
        "B")
    }
    let contenders: [Contender] = systems.map { system in
      Contender(name: system.kind.rawValue) { try system.measure(events: 10) }
    }
    let rounds: Int = context.size(context.isChosen ? 21 : 7, quick: 1)
    return try Turns.figures(scenario, context, config: config, rounds: rounds, contenders) + memory
  }
}
