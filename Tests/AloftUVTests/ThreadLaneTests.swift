import AloftAtomics
import AloftEngine
import AloftQueue
import AloftSystem
import AloftUV
import Glibc
import Synchronization
import Testing

/// Real threads, more than there are lanes, send to loops that grant and close lanes all the time.
@Suite(.serialized) struct ThreadLaneTests {
  private static let threads: Int = 6

  /// Expects the numbers of each stream in their order.
  private final class Judge: MailboxHandler, @unchecked Sendable {
    // @unchecked: one loop calls; what the test reads is atomic.
    let handled = Atomic<Int>(0)
    let faults = Atomic<Int>(0)
    let hasSeenLane = Atomic<Bool>(false)
    let isClosed = Atomic<Bool>(false)
    private var next: [Int] = Array(repeating: 0, count: threads)

    override func received(_ mailbox: MailboxID, _ message: consuming Message) {
      let (stream, number) = message.withUnsafeBytes { $0.load(as: (Int, Int).self) }
      if number != next[stream] { faults.add(1, ordering: .relaxed) }
      next[stream] = number + 1
      if !hasSeenLane.load(ordering: .relaxed), EventLoop.current?.threadLanes.count != 0 {
        hasSeenLane.store(true, ordering: .relaxed)
      }
      handled.add(1, ordering: .releasing)
    }

    override func closed(_ mailbox: MailboxID, _ reason: MailboxCloseReason) {
      isClosed.store(true, ordering: .releasing)
    }
  }

  /// Threads that send to one mailbox until it is closed.
  private final class Senders: Sendable {
    let judge = Judge()
    let id: MailboxID
    /// From then on the pauses double, because a shutdown waits until the loop has caught up.
    let slowsDown = Atomic<Bool>(false)
    private let loop: EventLoop
    private let hasBarrier: Bool
    private let turn = Guarded<Int>(0)
    private let ends: [Future<Int>] = (0..<threads).map { _ in Future<Int>() }

    /// - Parameter takeTurns: they number their messages together, under one lock.
    init(_ group: LoopGroup, capacity: UInt32, takeTurns: Bool = false) throws {
      loop = group.loops[0]
      hasBarrier = group.on(loop) { $0.driver.offersBarrier() } == true
      let opened: MailboxID? = group.on(loop) { [judge] in
        try! $0.mailboxes.open(MailboxLimits(capacity: capacity), handler: judge, context: 0)
      }
      id = try #require(opened)
      for (stream, end) in ends.enumerated() {
        let status: Int32 = startThread { [self] in end.set(run(stream, takeTurns: takeTurns)) }
        try #require(status == 0)
      }
    }

    /// Returns how many were accepted.
    private func run(_ stream: Int, takeTurns: Bool) -> Int {
      var (accepted, pause): (Int, UInt32) = (0, 200)
      while true {
        var own: Int = accepted
        let result: SendResult = takeTurns ? turn.with { send(0, &$0) } : send(stream, &own)
        if result == .closed { return accepted }
        if result == .accepted { accepted += 1 }
        // Pauses let the loop sleep.
        guard result == .full || accepted % (100 + 150 * stream) == 0 else { continue }
        usleep(pause)
        if slowsDown.load(ordering: .relaxed) { pause = min(2 * pause, 10_000_000) }
      }
    }

    /// Some go in blocks, and so through the shared ring.
    private func send(_ stream: Int, _ number: inout Int) -> SendResult {
      let words: [Int] = [stream, number] + (number % 97 == 0 ? [0, 0, 0, 0, 0, 0, 0] : [])
      let result: SendResult = words.withUnsafeBytes { id.send(copying: $0) }
      if result == .accepted { number += 1 }
      return result
    }

    func awaitMessages(_ count: Int) {
      #expect(eventually { judge.handled.load(ordering: .acquiring) >= count })
      #expect(eventually { !hasBarrier || judge.hasSeenLane.load(ordering: .relaxed) })
    }

    /// Waits for the mailbox's end, and returns how many accepted messages weren't handled.
    func finish() -> Int {
      let accepted: Int = ends.reduce(0) { $0 + $1.wait() }
      #expect(eventually { judge.isClosed.load(ordering: .acquiring) })
      #expect(judge.faults.load(ordering: .relaxed) == 0)
      return accepted - judge.handled.load(ordering: .acquiring)
    }
  }

  private static func eagerGroup() throws -> LoopGroup {
    try makeGroup { ($0.loop.threadBacklogMin, $0.loop.inboxCapacity) = (1, 256) }
  }

  @Test(
    "Every message arrives once and in order, until the mailbox is drained",
    arguments: [false, true], [100, 8_192] as [UInt32])
  func drain(takeTurns: Bool, capacity: UInt32) throws {
    let group: LoopGroup = try Self.eagerGroup()
    defer { group.stopAndJoin() }
    for _ in 0..<testSize(20, short: 2, long: 500) {
      let senders = try Senders(group, capacity: capacity, takeTurns: takeTurns)
      senders.awaitMessages(10_000)
      group.loops[0].executeUnrefused { group.loops[0].mailboxes.close(senders.id, drain: true) }
      #expect(senders.finish() == 0)
    }
  }

  @Test(
    "A shutdown delivers all that was accepted, and a stop counts it", arguments: [true, false])
  func end(isGraceful: Bool) throws {
    for _ in 0..<testSize(20, short: 3, long: 1_000) {
      let group: LoopGroup = try Self.eagerGroup()
      let senders = try Senders(group, capacity: 8_192)
      senders.awaitMessages(3_000)
      senders.slowsDown.store(isGraceful, ordering: .relaxed)
      if isGraceful {
        RuntimeShutdown.begin(group.loops, within: 600_000)
      } else {
        group.requestStop()
      }
      let missing: Int = senders.finish()
      group.stopAndJoin()
      let loop: EventLoop = group.loops[0]
      let counted: UInt64 =
        loop.mailStatistics.dropped.load(ordering: .relaxed)
        + loop.mailStatistics.deadLetters.load(ordering: .relaxed)
      #expect(missing == Int(counted) && (missing == 0 || !isGraceful))
    }
  }
}
