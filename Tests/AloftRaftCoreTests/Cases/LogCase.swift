import AloftClusterSim
import AloftMembership
import AloftRaft

/// A story that a log has to survive, and the fault that would keep it from doing so.
struct LogCase: Sendable, CustomStringConvertible {
  var fault: RaftFault
  var nodes = 3
  /// Answers what went wrong, beside what the world finds out by itself.
  var story: @Sendable (LogWorld) -> String?

  var description: String { "\(fault)" }

  func run(faults: [RaftFault]) -> String? {
    var options = LogWorldOptions()
    (options.nodes, options.faults) = (nodes, faults)
    let world = LogWorld(seed: 7, options: options)
    let wrong = story(world)
    return world.result.violation ?? wrong
  }

  static let all = elections + entries + members + disks + snapshots
}

let second: UInt64 = 1_000_000_000
let milliseconds: UInt64 = 1_000_000

extension LogWorld {
  /// Makes a node the leader, though nobody else misses one.
  func elect(_ number: Int) {
    for _ in 0..<100 where leader != number && self[number].member?.core.role != .leader {
      guard let core = self[number].member?.core else { return }
      say(.leadNow, term: core.term, from: number, to: number)
      run(for: 20 * milliseconds)
    }
  }

  /// The first `count` nodes, all voters, led by `number`.
  func form(_ count: Int, ledBy number: Int) {
    form(count)
    elect(number)
    if !run(within: second, until: { leader == number }) { violate("\(number) doesn't lead") }
    run(for: 50 * milliseconds)
  }

  @discardableResult
  func commit(_ count: Int = 1, at number: Int, bytes: Int = 24) -> Bool {
    (0..<count).allSatisfy { _ in
      let token = propose(to: number, bytes: bytes)
      return run(within: second) { outcomes[token] != nil } && isCommitted(token)
    }
  }

  func last(of number: Int) -> UInt64 { self[number].member?.core.log.last ?? 0 }

  /// Whether any node leads within that time.
  func isLed(within time: UInt64) -> Bool { run(within: time) { leader != nil } }
}

extension RaftMessage {
  /// The entries that it has, if it has any.
  var entries: [LogEntry] {
    if case .append(_, _, let entries, _, _) = self { entries } else { [] }
  }
}
