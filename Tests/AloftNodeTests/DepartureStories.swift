import Aloft
import AloftNode
import Dispatch
import NodeSupport
import Synchronization
import TestSupport
import Testing

/// What becomes of the calls and messages between nodes when one of them starts or ends.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct DepartureStories {
  private static let ample: Duration = .seconds(3_600)

  /// Runs `body` with two linked nodes and their numbers. The second one's loss costs no quorum.
  private func withPair(
    _ body: (_ staying: TestNode, _ going: TestNode, Int, Int, DataDirectories) async throws -> Void
  ) async throws {
    try await withCluster(["a", "b"], eventLoops: 2) { nodes, data in
      for node in nodes {
        node.node.expectHandlers(true)
        try await eventually("there is a link") { await node.node.broadcast([0], channel: 9) == 1 }
      }
      try await body(nodes[0], nodes[1], nodes[0].number, nodes[1].number, data)
    }
  }

  private func countUndelivered(at node: Node) -> Guarded<Int> {
    let sum: Guarded<Int> = .init(0)
    node.onUndelivered { _, _, count in sum.with { $0 += count } }
    return sum
  }

  // MARK: Calls

  @Test("Quick calls don't stand in for a slow one, which still has the workers")
  func slowCall() async throws {
    try await withPair { staying, going, _, number, _ in
      let slow: Guarded<Node.IncomingCall?> = .init(nil)
      going.node.onCall { call, bytes in
        if bytes.byteCount == 0 { slow.with { $0 = call } } else { call.reply("quick") }
      }
      let worker: Worker = try await going.runtime.supervise().addWorker { Idle() }
      async let answer: [UInt8] = staying.node.call(number, [], within: .seconds(100))
      try await eventually("the call has arrived") { slow.now != nil }
      async let shutdown: Void = going.runtime.shutdown(within: Self.ample)
      try await eventually("the shutdown has begun") { going.runtime.isShuttingDown }
      for _ in 0..<30 {
        _ = try await staying.node.call(number, [1], within: .seconds(60))
        try await Task.sleep(for: .milliseconds(10))
      }
      #expect(worker.mailbox?.isOpen == true)
      // Not on the node's loop.
      slow.now?.reply("slow")
      #expect(try await answer == Array("slow".utf8))
      await shutdown
      #expect(going.runtime.shutdownReport?.isClean == true)
    }
  }

  @Test(
    "Calls that the limit cuts off are cancelled and counted",
    arguments: [Duration.zero, .milliseconds(50)])
  func callsCutOff(limit: Duration) async throws {
    try await withPair { staying, going, _, number, _ in
      let counts: Guarded<(arrived: Int, cancelled: Int)> = .init((0, 0))
      going.node.onCall { call, _ in
        call.onCancelled { counts.with { $0.cancelled += 1 } }
        counts.with { $0.arrived += 1 }
      }
      let calls: [Task<[UInt8], any Error>] = (0..<5).map { _ in
        Task { try await staying.node.call(number, [], within: .seconds(100)) }
      }
      try await eventually("the calls have arrived") { counts.now.arrived == 5 }
      await going.runtime.shutdown(within: limit)
      #expect(going.runtime.shutdownReport?.calls == 5)
      #expect(counts.now.cancelled == 5)
      for call in calls { await #expect(throws: NodeCallError.linkDown) { try await call.value } }
    }
  }

  @Test("A call is cancelled at its deadline, although its caller says nothing")
  func deadline() async throws {
    try await withPair { staying, going, _, number, _ in
      let isCancelled: Guarded<Bool> = .init(false)
      let isHeld: Guarded<Bool> = .init(true)
      defer { isHeld.with { $0 = false } }
      // The caller's loop is held once its call has arrived.
      staying.node.onMessage { _, _ in
        let end: ContinuousClock.Instant = .now + .seconds(60)
        while isHeld.now, .now < end {}
      }
      going.node.onCall { call, _ in
        call.onCancelled { isCancelled.with { $0 = true } }
        Task { try await going.node.send(call.from, [1]) }
      }
      Task { try? await staying.node.call(number, [], within: .milliseconds(200)) }
      try await eventually("the call is cancelled") { isCancelled.now }
      #expect(await going.node.broadcast([0], channel: 9) == 1, "the link must not have ended")
    }
  }

  @Test("A node's own call that the limit cuts off is counted")
  func ownCallCutOff() async throws {
    try await withPair { staying, going, number, _, _ in
      let hasArrived: Guarded<Bool> = .init(false)
      staying.node.onCall { _, _ in hasArrived.with { $0 = true } }
      let call = Task { try await going.node.call(number, [], within: .seconds(100)) }
      try await eventually("the call has arrived") { hasArrived.now }
      await going.runtime.shutdown(within: .milliseconds(50))
      #expect(going.runtime.shutdownReport?.calls == 1)
      await #expect(throws: NodeCallError.self) { try await call.value }
    }
  }

  @Test("A call is refused from another thread")
  func refusedElsewhere() async throws {
    try await withPair { staying, going, _, number, _ in
      going.node.onCall { call, _ in Task.detached { call.refuse(code: 7) } }
      await #expect(throws: NodeCallError.refused(code: 7)) {
        try await staying.node.call(number, [], within: .seconds(60))
      }
    }
  }

  // MARK: The last messages

  enum Ending: CaseIterable { case shutdown, stop, leave }

  @Test("The last messages of each kind arrive", arguments: Ending.allCases)
  func lastMessages(ending: Ending) async throws {
    try await withPair { staying, going, number, _, _ in
      let bytes: Guarded<Int> = .init(0)
      staying.node.onMessage { _, message in bytes.with { $0 += message.byteCount } }
      let counter = Counter()
      try staying.runtime.registry.register("last", await staying.runtime.mailbox(handler: counter))
      try await eventually("the name is known") { going.runtime.registry.lookUp("last") != nil }
      guard case .mailbox(let far)? = going.runtime.registry.lookUp("last") else {
        throw NodeTestError("the name is no mailbox's")
      }
      #expect(far.isOpen)
      let undelivered: Guarded<Int> = countUndelivered(at: going.node)
      let large: [UInt8] = Array(repeating: 1, count: 2_000_000)
      for delivery in [Node.Delivery.atMostOnce, .acknowledged] {
        try await going.node.send(number, large, delivery: delivery)
      }
      let posts: Int = try await going.runtime.eventLoops[1].run {
        (0..<20).count { _ in far.send(Array(large[..<400_000])) == .accepted }
      }
      switch ending {
      case .shutdown: break
      case .stop: await going.node.shutdown()
      case .leave: try await going.node.leave(within: .seconds(100))
      }
      await going.runtime.shutdown(within: Self.ample)
      #expect(bytes.now == 2 * large.count && undelivered.now == 0)
      #expect(going.runtime.shutdownReport?.isClean == true)
      #expect(posts == 20 && !far.isOpen)
      try await eventually("all are handled") { counter.count.load(ordering: .relaxed) == posts }
    }
  }

  @Test("A worker gets all that other nodes have accepted for it, and is monitored to the end")
  func workerOfStoppingNode() async throws {
    try await withPair { staying, going, _, _, _ in
      let handled: Guarded<Int> = .init(0)
      let seen: Guarded<[String]> = .init([])
      let last: Mailbox = try await staying.runtime.mailbox(handler: LastWord(seen: seen))
      try staying.runtime.registry.register("last", last)
      let back: Mailbox = try await find("last", at: going)
      let worker: Worker = try await going.runtime.supervise().addWorker {
        Tallying(handled: handled, back: back)
      }
      try going.runtime.registry.register("worker", try #require(worker.mailbox))
      let far: Mailbox = try await find("worker", at: staying)
      let monitor: Monitor = staying.runtime.monitor(far) { _ in seen.with { $0.append("down") } }
      defer { withExtendedLifetime(monitor) {} }
      let sender = Task<Int, Never>.detached {
        let end: ContinuousClock.Instant = .now + .seconds(60)
        var accepted: Int = 0
        while .now < end {
          switch far.send([1]) {
          case .accepted: accepted += 1
          case .closed: return accepted
          default: break
          }
          if accepted % 20 == 0 { try? await Task.sleep(for: .microseconds(100)) }
        }
        return -1
      }
      try await eventually("the messages flow") { handled.now > 100 }
      await going.runtime.shutdown(within: Self.ample)
      #expect(await sender.value == handled.now)
      #expect(going.runtime.shutdownReport?.isClean == true)
      try await eventually("both are seen") { seen.now.count == 2 }
      #expect(seen.now == ["last word", "down"])
    }
  }

  private func find(_ name: String, at node: TestNode) async throws -> Mailbox {
    try await eventually("the name is known") { node.runtime.registry.lookUp(name) != nil }
    guard case .mailbox(let far)? = node.runtime.registry.lookUp(name) else {
      throw NodeTestError("the name is no mailbox's")
    }
    return far
  }

  @Test("Two nodes that shut down together don't wait for each other")
  func together() async throws {
    try await withPair { staying, going, _, _, _ in
      async let first: Void = going.runtime.shutdown(within: .seconds(100))
      await staying.runtime.shutdown(within: .seconds(100))
      await first
      for node in [staying, going] { #expect(node.runtime.shutdownReport?.isClean == true) }
    }
  }

  @Test("A node that expects no handler drops acknowledged messages, and reports them")
  func noHandler() async throws {
    try await withPair { staying, going, number, _, _ in
      let undelivered: Guarded<Int> = countUndelivered(at: going.node)
      let bytes: [UInt8] = Array(repeating: 1, count: 1_000_000)
      try await going.node.send(number, bytes, delivery: .acknowledged)
      staying.node.expectHandlers(false)
      for _ in 0..<7 { try await going.node.send(number, bytes, delivery: .acknowledged) }
      try await eventually("all are reported") { undelivered.now == 8 }
      await going.runtime.shutdown(within: Self.ample)
      #expect(going.runtime.shutdownReport?.isClean == true && undelivered.now == 8)
    }
  }

  @Test(
    "Messages that no handler has taken are reported at the end",
    arguments: [Duration.zero, ample])
  func neverTaken(limit: Duration) async throws {
    try await withPair { _, going, number, _, _ in
      let undelivered: Guarded<Int> = countUndelivered(at: going.node)
      for _ in 0..<3 { try await going.node.send(number, [1], delivery: .acknowledged) }
      await going.runtime.shutdown(within: limit)
      #expect(undelivered.now == 3)
      // Without any time, the broadcast that has shown the link may be in doubt, too.
      let counted: Int = going.runtime.shutdownReport?.nodeMessages ?? 0
      #expect(counted == 3 || limit == .zero && counted == 4)
    }
  }

  @Test("Messages that a full mailbox holds up are counted once, each on its side")
  func heldUp() async throws {
    try await withPair { staying, going, _, _, _ in
      var options = MailboxOptions()
      options.capacity = 10
      let stuck: AsyncMailbox = try await staying.runtime.mailbox(options)
      defer { withExtendedLifetime(stuck) {} }
      try staying.runtime.registry.register("stuck", stuck.mailbox)
      try await eventually("the name is known") { going.runtime.registry.lookUp("stuck") != nil }
      // More than the receiver keeps. The node's loop waits, or it would pause the mailbox first.
      let bytes: [UInt8] = Array(repeating: 1, count: 500_000)
      let accepted: Int = 150
      try await going.node.eventLoop.run {
        let sent = DispatchSemaphore(value: 0)
        try going.runtime.eventLoops[1].execute {
          for _ in 0..<accepted {
            #expect(going.runtime.registry.send(bytes.span.bytes, to: "stuck") == .accepted)
          }
          sent.signal()
        }
        sent.wait()
      }
      await going.runtime.shutdown(within: .milliseconds(300))
      await staying.runtime.shutdown(within: .milliseconds(300))
      let sender: ShutdownReport = try #require(going.runtime.shutdownReport)
      let receiver: ShutdownReport = try #require(staying.runtime.shutdownReport)
      #expect(sender.messages == 0 && (1...accepted + 1).contains(sender.nodeMessages), "\(sender)")
      // A message in doubt may be in both.
      #expect(sender.nodeMessages + receiver.messages >= accepted)
    }
  }

  // MARK: Starts, and nodes that are gone

  @Test("Acknowledged messages wait for their handler, in order")
  func lateHandler() async throws {
    try await withPair { staying, going, _, number, _ in
      for byte in 0..<5 as Range<UInt8> {
        try await staying.node.send(number, [byte], delivery: .acknowledged)
      }
      // The refusal comes when the messages have arrived.
      await #expect(throws: NodeCallError.refused(code: 1)) {
        try await staying.node.call(number, [], within: .seconds(60))
      }
      await staying.node.breakLink(to: number)
      try await staying.node.send(number, [5], delivery: .acknowledged)
      let received: Guarded<[UInt8]> = .init([])
      going.node.onMessage { _, bytes in
        received.with { $0.append(bytes.withUnsafeBytes { $0[0] }) }
      }
      try await eventually("all are there") { received.now.count >= 6 }
      #expect(received.now == [0, 1, 2, 3, 4, 5])
    }
  }

  @Test(
    "Messages for a node that has stopped reach the handlers of its next start",
    .enabled(if: testStore == nil))
  func restart() async throws {
    try await withPair { staying, going, _, number, data in
      let undelivered: Guarded<Int> = countUndelivered(at: staying.node)
      await going.runtime.shutdown(within: Self.ample)
      try await eventually("the link has ended") { await staying.node.broadcast([0]) == 0 }
      for _ in 0..<10 { try await staying.node.send(number, [1], delivery: .acknowledged) }
      let runtime = try Runtime(.init(eventLoops: 1))
      var options = NodeOptions(name: "b", keys: [TestNode.key], data: data["b"])
      options.timing = .relaxed
      let received: Guarded<Int> = .init(0)
      let node: Node = try await runtime.join(options, within: .seconds(60)) { _ in
      } prepare: { node in
        node.onMessage { _, _ in received.with { $0 += 1 } }
      }
      try await eventually("all are there") { received.now + undelivered.now == 10 }
      #expect(undelivered.now == 0)
      await node.shutdown()
      await runtime.shutdown(within: .seconds(1))
    }
  }

  @Test(
    "Broadcasts that reach a node while it joins wait for its handlers",
    .enabled(if: testStore == nil))
  func earlyBroadcasts() async throws {
    try await withPair { staying, going, _, _, data in
      func isDown() async -> Bool {
        await staying.node.status()?.members.first { $0.name == "b" }?.state == .down
      }
      await going.runtime.shutdown(within: Self.ample)
      try await eventually("it is down") { await isDown() }
      // Those that are ahead of its admission on the link.
      let early = Task<Int, Never> {
        var count: Int = 0
        while !Task.isCancelled {
          let taken: Int = await staying.node.broadcast([1])
          guard await isDown() else { break }
          count += taken
        }
        return count
      }
      defer { early.cancel() }
      let again: TestNode = try await TestNode("b", seeds: [], data: data["b"])
      let received: Guarded<Int> = .init(0)
      again.node.onMessage { _, _ in received.with { $0 += 1 } }
      let sent: Int = await early.value
      try await eventually("all are there") { received.now >= sent }
      await again.end()
    }
  }

  @Test("Messages for a forgotten node are reported, and later ones refused")
  func forgotten() async throws {
    try await withPair { staying, going, _, number, _ in
      let undelivered: Guarded<Int> = countUndelivered(at: staying.node)
      // Like a crash.
      await going.runtime.shutdown(within: .zero)
      for _ in 0..<100 { try await staying.node.send(number, [1], delivery: .acknowledged) }
      try await eventually("it is forgotten") { (try? await staying.node.forget("b")) != nil }
      try await eventually("all are reported") { undelivered.now == 100 }
      await #expect(throws: NodeSendError.noLink) {
        try await staying.node.send(number, [1], delivery: .acknowledged)
      }
    }
  }
}

private final class Tallying: WorkerHandler {
  private let handled: Guarded<Int>
  private let back: Mailbox

  init(handled: Guarded<Int>, back: Mailbox) {
    self.handled = handled
    self.back = back
  }

  func received(_ worker: Worker, _ message: consuming Message) { handled.with { $0 += 1 } }
  func stopping(_ worker: Worker) { _ = back.send([1]) }
}

private final class LastWord: MailboxHandler {
  private let seen: Guarded<[String]>

  init(seen: Guarded<[String]>) { self.seen = seen }

  func received(_ mailbox: Mailbox, _ message: consuming Message) {
    seen.with { $0.append("last word") }
  }
}

private final class Idle: WorkerHandler {
  func received(_ worker: Worker, _ message: consuming Message) {}
}
