import Aloft
import RuntimeSupport
import TestSupport
import Testing

import struct AloftEngine.LoopCall
import struct AloftEngine.StallDetector

/// What a runtime says about a program's mistakes. `Tests/c/mistakes.c` does the same in C.
@Suite(.timeLimit(.minutes(2))) struct SnapshotStories {
  private final class Clerk: WorkerHandler {
    struct Refusal: Error {}
    private let gate: Guarded<Bool>

    init(_ gate: Guarded<Bool>) { self.gate = gate }

    func received(_ worker: Worker, _ message: consuming Message) throws {
      if message.text == "fail" { throw Refusal() }
      _ = eventually { gate.now }
    }
  }

  private final class Idler: MailboxHandler {
    func received(_ batch: inout MailboxBatch) {}
    func received(_ mailbox: Mailbox, _ message: consuming Message) {}
  }

  @Test("A worker that blocks, its restarts and a forgotten lease are seen while the loop hangs")
  func hungLoop() async throws {
    let gate = Guarded(false)
    let stalls = Guarded<[LoopStall]>([])
    var options = Runtime.Options()
    options.stallThreshold = .milliseconds(40)
    options.onStall = { stall in stalls.with { $0.append(stall) } }
    options.onUncaughtError = { _ in }
    try await Runtime.with(options) { runtime in
      defer { gate.with { $0 = true } }
      let pools: [Pool<Int>] = try (0..<2).map { _ in try Pool(runtime, size: 1) { 7 } }
      for pool in pools { pool.name = "db" }
      let supervisor = try await runtime.supervise(.init()) { try .worker("clerk") { Clerk(gate) } }
      let clerk: Mailbox = try #require(try await supervisor.worker("clerk")?.mailbox)
      try await pools[0].withLease { _ in
        for _ in 0..<2 { _ = clerk.send("fail") }
        try await until("two restarts") { await runtime.snapshot().loops[0].restarts == 2 }
        _ = clerk.send("block")
        try await until("a long stall") {
          let loop: RuntimeSnapshot.Loop = await runtime.snapshot().loops[0]
          guard loop.isStalled, let stall: LoopStall = loop.lastStall else { return false }
          return stall.name == "clerk" && stall.duration > .milliseconds(200)
        }
        let snapshot: RuntimeSnapshot = await runtime.snapshot(within: .seconds(3_600))
        #expect(!snapshot.loops[0].hasAnswered && snapshot.pools.map(\.leaseAges.count) == [1, 0])
        #expect(snapshot.pools[0].leaseAges.allSatisfy { $0 > .milliseconds(100) })
        #expect(stalls.now.contains { "\($0)".contains("'message' of mailbox \(clerk.rawValue)") })
        #expect(snapshot.mailboxes.map(\.name) == ["clerk"])
        let lines: [Substring] = snapshot.prometheusText.split(separator: "\n")
        #expect(lines.contains(#"aloft_worker_restarts_total{name="clerk",supervisor=""} 2"#))
        #expect(Set(lines).count == lines.count, "two pools of one name share their series")
      }
      extendLifetime(pools)
    }
  }

  @Test("A task that blocks is reported with the connection that has woken it")
  func task() async throws {
    let stalls = Guarded<[LoopStall]>([])
    let isReported = Guarded<Bool?>(nil)
    var options = Runtime.Options()
    options.stallThreshold = .milliseconds(20)
    options.onStall = { stall in stalls.with { $0.append(stall) } }
    try await Runtime.with(options, drain: .zero) { runtime in
      let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0)) { served in
        try await served.write([1])
        for try await _ in served.messages {
          let id: UInt64 = served.connection.rawValue
          let isFound: Bool = eventually {
            stalls.now.contains { $0.call == "task" && $0.id == id }
          }
          isReported.with { $0 = isFound }
        }
      }
      let client: AsyncConnection = try await runtime.connect(to: listener.address)
      for try await _ in client.messages { break }
      try await client.write([2])
      try await until("the report") { isReported.now == true }
      extendLifetime(client)
    }
  }

  @Test("The ten deepest of thousands of mailboxes are found on all loops, with their names")
  func deepest() async throws {
    var options = Runtime.Options(eventLoops: 2)
    options.stallThreshold = nil
    try await Runtime.with(options, drain: .zero) { runtime in
      for loop in runtime.eventLoops {
        try await loop.run {
          let all: [Mailbox] = try loop.openMailboxes(contexts: 0..<5_000, handler: Idler())
          for place in 1...12 {
            let mailbox: Mailbox = all[400 * place]
            let depth: Int = 2 * place + loop.index
            try runtime.registry.register("depth \(depth)", mailbox)
            for _ in 0..<depth { _ = mailbox.send("x") }
          }
        }
      }
      let snapshot: RuntimeSnapshot = await runtime.snapshot(within: .seconds(3_600))
      #expect(snapshot.mailboxes.map(\.depth) == Array((16...25).reversed()))
      #expect(snapshot.mailboxes.allSatisfy { $0.name == "depth \($0.depth)" })
      #expect(snapshot.loops.map(\.waitingMessages) == [156, 168])
      #expect(snapshot.loops.map(\.mailboxes) == [5_000, 5_000])
    }
  }

  @Test("A loop that isn't known to be stalled is waited for up to the limit")
  func limit() async throws {
    let gate = Guarded(false)
    let seen = Guarded<(hasAnswered: Bool, loop: Int?)?>(nil)
    var options = Runtime.Options(eventLoops: 2)
    options.stallThreshold = nil
    try await Runtime.with(options) { runtime in
      defer { gate.with { $0 = true } }
      let hangs = Guarded(false)
      try runtime.eventLoops[0].execute {
        hangs.with { $0 = true }
        _ = eventually { gate.now }
      }
      try await until("the loop hangs") { hangs.now }
      try runtime.eventLoops[1].execute {
        runtime.snapshot(within: .milliseconds(20)) { snapshot in
          seen.with { $0 = (snapshot.loops[0].hasAnswered, EventLoop.current?.index) }
        }
      }
      try await until("the snapshot") { seen.now != nil }
      #expect(seen.now?.hasAnswered == false && seen.now?.loop == 1)
    }
  }

  /// A sample is a turn's digit, and a call's letter or `-` between turns.
  @Test(
    "A long turn is reported once, and again only for another call that is as long",
    arguments: [
      ("1a 1a 1a 1a 1a 1a 1a", [2]), ("1a 2a 3a 4a", []), ("1a 1a 1- 1a 1a", []),
      ("1a 1b 1c 1d 1e 1f", [2]), ("1a 1a 1a 1b 1b 1b 1b", [2, 5]), ("1a 1a 1a 2a 2a 2a", [2, 5]),
    ])
  func detector(samples: String, reports: [Int]) {
    var detector = StallDetector()
    let verdicts: [StallDetector.Verdict] = samples.split(separator: " ").map { sample in
      let bytes: [UInt64] = sample.utf8.map { UInt64($0) }
      return detector.sample(
        turns: bytes[0], call: sample.last == "-" ? nil : LoopCall(.timer, bytes[1]))
    }
    #expect(verdicts.indices.filter { verdicts[$0] == .stallBegins } == reports)
  }
}
