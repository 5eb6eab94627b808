import Aloft
import AloftNode
import Glibc
import InstructionMarks

/// What the calls that the guides teach cost, for `script/measure instructions`.
///
///     guide-probe CASE...   runs each 2,000 times, and has callgrind dump that as one part
///     guide-probe idle      prints how often the loop of an idle node wakes in a second
///     guide-probe times     prints the processor time of typed entities' calls
///
/// The current directory gets the nodes' data, and needs the files of `probe-credentials`. The
/// lines between `// From PATH:` and `// End.` are that document's own (`SampleCountTests`).
@main
struct GuideProbe {
  /// Not asynchronous: Valgrind 3.19 crashes where the main thread is given to Dispatch.
  static func main() {
    Task.detached {
      do {
        for word in CommandLine.arguments.dropFirst() { try await run(word) }
      } catch {
        fatalError("\(error)")
      }
      exit(0)
    }
    while true { pause() }
  }

  private static func run(_ word: String) async throws {
    if word == "times" { return try await TypedTimes.report() }
    if word == "idle" {
      print("idle-standard", try await wakeUpsInSecond(.standard))
      return print("idle-relaxed", try await wakeUpsInSecond(.relaxed))
    }
    let rig = try Rig(word)
    let work: Work
    if let found = WebCase(rawValue: word) {
      work = try await found.prepare(rig)
    } else if let found = SessionCase(rawValue: word) {
      work = try await found.prepare(rig)
    } else if let found = EntityCase(rawValue: word) {
      work = try await found.prepare(rig)
    } else if let found = OutboxCase(rawValue: word) {
      work = try await found.prepare(rig)
    } else if let found = MessageCase(rawValue: word) {
      work = try await found.prepare(rig)
    } else if let found = ToolCase(rawValue: word) {
      work = try await found.prepare(rig)
    } else {
      fatalError("there is no case \(word)")
    }
    try await work(200)
    instruction_marks_begin_part()
    try await work(2_000)
    instruction_marks_end_part(word)
    await rig.runtime.shutdown(within: .zero)
    await rig.peer.shutdown(within: .zero)
  }

  /// The least of several seconds, because a node that has just begun or was held up is busy.
  private static func wakeUpsInSecond(_ timing: NodeOptions.Timing) async throws -> Int {
    let rig = try Rig("idle-\(timing)")
    let node: Node = try await rig.join(timing: timing)
    _ = try await node.sessions.create(idleTimeout: .seconds(3_600), options: Rig.durable)
    var least = Double.infinity
    for _ in 0..<5 {
      let (before, start) = (node.sleeps, ContinuousClock.now)
      try await Task.sleep(for: .seconds(1))
      let sleeps = Double(node.sleeps - before)
      least = min(least, sleeps / ((.now - start) / .seconds(1)))
    }
    await rig.runtime.shutdown(within: .zero)
    await rig.peer.shutdown(within: .zero)
    return Int(least.rounded())
  }
}
