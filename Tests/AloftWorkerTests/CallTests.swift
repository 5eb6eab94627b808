import Aloft
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// Request and reply: each call gets its own answer, or at once the reason why there is none.
@Suite(.timeLimit(.minutes(1))) struct CallTests {
  /// Replies with the request itself.
  final class Mirror: MailboxHandler, WorkerHandler {
    let journal = Journal<String>()

    func received(_ mailbox: Mailbox, _ message: consuming Message) {
      journal.add(message.text)
      message.incomingCall?.reply(message)
    }

    func received(_ worker: Worker, _ message: consuming Message) throws {
      journal.add(message.text)
      if message.text == "crash" || journal.all == ["crash once"] { throw Told(word: "crash") }
      if message.text == "block" { usleep(30_000) }
      message.reply(message.byteArray)
    }
  }

  final class Relay: MailboxHandler {
    let next: Mailbox
    init(_ next: Mailbox) { self.next = next }

    func received(_ mailbox: Mailbox, _ message: consuming Message) {
      // Behind another message, a small one would travel as a copy.
      next.send("before")
      next.send(message.share())
    }
  }

  @Test("A message converts to text and bytes")
  func conversions() {
    #expect(Message(copying: "grüß").text == "grüß")
    #expect(Message(copying: "grüß").validatedText == "grüß")
    #expect(Message(copying: [0x61, 0xFF]).text == "a\u{FFFD}")
    #expect(Message(copying: [0x61, 0xFF]).validatedText == nil)
    #expect(Message(copying: [0, 255]).byteArray == [0, 255])
    #expect(Message(copying: "").text.isEmpty && Message(copying: "").byteArray.isEmpty)
    let wasCall: Bool = Message(copying: "sent").reply("nobody")
    #expect(!wasCall)
  }

  @Test("Bytes and tag arrive, also by way of another mailbox", arguments: [0, 8, 300, 100_000])
  func roundTrip(count: Int) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let mirror: Mailbox = try await runtime.mailbox(on: runtime.eventLoops[0], handler: Mirror())
      let relay: Mailbox = try await runtime.mailbox(
        on: runtime.eventLoops[1], handler: Relay(mirror))
      let bytes: [UInt8] = (0..<count).map { UInt8(truncatingIfNeeded: $0) }
      for mailbox in [mirror, relay] {
        var request = Message(copying: bytes)
        request.tag = 7
        let reply: Message = try await mailbox.call(request, within: ample)
        let (tag, got, isCall) = (reply.tag, reply.byteArray, reply.incomingCall != nil)
        #expect(tag == 7 && got == bytes && !isCall)
      }
    }
  }

  @Test("A call waits for room, and keeps its place among the caller's sends")
  func order() async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let mirror = Mirror()
      let mailbox: Mailbox = try await runtime.mailbox(
        .init(capacity: 2), on: runtime.eventLoops[0], handler: mirror)
      var sent: [String] = []
      for loop in runtime.eventLoops + [nil] {
        try await withTaskExecutorPreference(loop?.executor) {
          for number in 0..<100 {
            while mailbox.send("\(sent.count)") == .accepted {
              sent.append("\(sent.count)")
              if sent.count % 4 == 0 { break }
            }
            let reply: String = try await mailbox.call("call \(number)", within: ample)
            #expect(reply == "call \(number)")
            sent.append("call \(number)")
          }
        }
      }
      #expect(mirror.journal.all == sent)
    }
  }

  @Test("A call that times out or is cancelled while it waits for room is withdrawn")
  func withdrawn() async throws {
    try await Desk.with {
      $0.mailbox.capacity = 1
    } _: { desk, worker, _, _ in
      worker.send("hold")
      try await desk.sees("hold")
      let cancelled = Task { try await worker.call("cancelled", within: ample) }
      #expect(await failure { try await worker.call("a", within: .milliseconds(20)) } == .timedOut)
      cancelled.cancel()
      await #expect(throws: CancellationError.self) { try await cancelled.value }
      desk.barrier.open()
      #expect(try await worker.call("b", within: ample) == "re: b")
      #expect(desk.log == ["up", "hold", "b"])
    }
  }

  @Test("A reply may come later; one that comes too late reaches no other call")
  func lateReply() async throws {
    try await Desk.with { desk, worker, _, _ in
      let first = Task { try await worker.call("keep", within: ample) }
      try await until("the first") { desk.kept.now.count == 1 }
      first.cancel()
      await #expect(throws: CancellationError.self) { try await first.value }
      async let second: String = worker.call("keep", within: ample)
      try await until("the second") { desk.kept.now.count == 2 }
      let calls: [Mailbox.IncomingCall] = desk.kept.now
      #expect(calls.map(\.isAwaited) == [false, true])
      #expect(!calls[0].reply("first") && calls[1].reply("second") && !calls[1].reply("again"))
      #expect(try await second == "second")
    }
  }

  @Test("Each way of not replying ends the call at once")
  func noReply() async throws {
    try await Desk.with { desk, worker, supervisor, _ in
      #expect(await failure { try await worker.call("silent", within: ample) } == .noReply)
      #expect(await failure { try await worker.call("crash", within: ample) } == .noReply)
      await #expect(throws: Told(word: "no")) { try await worker.call("refuse", within: ample) }
      async let forgotten = failure { try await worker.call("keep", within: ample) }
      try await until("the call") { desk.kept.now.count == 1 }
      desk.kept.with { $0 = [] }
      #expect(await forgotten == .noReply)
      async let kept = failure { try await worker.call("keep", within: ample) }
      try await until("the call") { desk.kept.now.count == 1 }
      let mailbox: Mailbox = try #require(worker.mailbox)
      try await supervisor.stop("clerk")
      #expect(await kept == .closed)
      #expect(await failure { try await mailbox.call("a", within: ample) } == .closed)
      #expect(await failure { try await Mailbox(rawValue: 0).call("a") } == .closed)
    }
  }

  @Test("A message that is dropped to make room ends its call")
  func dropped() async throws {
    try await Desk.with {
      $0.mailbox.capacity = 1
      $0.mailbox.overflow = .dropOldest
    } _: { desk, worker, _, _ in
      worker.send("hold")
      try await desk.sees("hold")
      async let code = failure { try await worker.call("a", within: ample) }
      try await until("arrival") { await worker.mailbox?.statistics()?.depth == 1 }
      worker.send("b")
      #expect(await code == .noReply)
    }
  }

  @Test("A synchronous worker answers a redelivered call, and none that it gives up or is late for")
  func synchronous() async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let (mirror, inspected) = (Mirror(), Guarded<[Mailbox.IncomingCall?]>([]))
      var options = WorkerOptions()
      options.redeliveriesMax = 1
      options.onDropped = { _, message, _ in
        inspected.with { [call = message.incomingCall] in $0.append(call) }
      }
      let worker: Worker = try await runtime.supervise().addWorker(options: options) { mirror }
      #expect(try await worker.call("crash once", within: ample) == "crash once")
      #expect(await failure { try await worker.call("crash", within: ample) } == .noReply)
      #expect(inspected.now.count == 1)
      #expect(
        await failure { try await worker.call("block", within: .milliseconds(5)) } == .timedOut)
    }
  }

  @Test("A call by name waits for the name's next owner")
  func names() async throws {
    try await Desk.with { desk, worker, supervisor, runtime in
      let registry: Registry = runtime.registry
      try registry.register("clerk", try #require(worker.mailbox))
      #expect(try await registry.call("a", to: "clerk", within: ample) == "re: a")
      try await supervisor.stop("clerk")
      try await desk.sees("down")
      async let reply: String = registry.call("b", to: "clerk", within: ample)
      let unknown = await failure {
        try await registry.call("c", to: "clerk", within: .milliseconds(20))
      }
      #expect(unknown == .nameUnknown)
      try await until("the start") { try await supervisor.start("clerk") }
      try await until("its mailbox") { worker.mailbox != nil }
      try registry.register("clerk", try #require(worker.mailbox))
      #expect(try await reply == "re: b")
      #expect(!desk.log.contains("c"))
      #expect(await failure { try await registry.call("d", to: "") } == .nameEmpty)
    }
  }

  @Test("A call by name that was waiting for room goes to the next owner")
  func nextOwner() async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let full: AsyncMailbox = try await runtime.mailbox(.init(capacity: 1))
      full.mailbox.send("a")
      try runtime.registry.register(UInt64(9), full.mailbox)
      async let reply: [UInt8] = runtime.registry.call([1, 2], to: UInt64(9), within: ample)
      try await Task.sleep(for: .milliseconds(10))
      full.mailbox.close()
      try runtime.registry.takeOver(UInt64(9), try await runtime.mailbox(handler: Mirror()))
      #expect(try await reply == [1, 2])
    }
  }

  @Test("The runtime's end ends all calls, wherever they wait")
  func runtimeEnds() async throws {
    let runtime = try Runtime(.init(eventLoops: 2))
    let inbox: AsyncMailbox = try await runtime.mailbox(.init(capacity: 1))
    async let held = failure { try await inbox.mailbox.call("held", within: ample) }
    let call: Mailbox.IncomingCall? = await inbox.next()?.incomingCall
    async let queued = failure { try await inbox.mailbox.call("queued", within: ample) }
    async let waiting = failure { try await inbox.mailbox.call("waiting", within: ample) }
    async let named = failure { try await runtime.registry.call("a", to: "none", within: ample) }
    try await until("arrival") { await inbox.mailbox.statistics()?.depth == 1 }
    await runtime.shutdown(within: .milliseconds(10))
    #expect(await [held, queued, waiting, named] == [.closed, .closed, .closed, .closed])
    #expect(call?.reply("late") == false)
    #expect(await failure { try await runtime.registry.call("a", to: "none") } == .closed)
  }

  @Test("A process and a mailbox of another node can't be called")
  func notCallable() async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let process: ProcessWorker = try await runtime.supervise().addProcess(
        nil, .init("/bin/sleep", arguments: ["600"]), handler: ProcessTests.Diary())
      let mailbox: Mailbox = try #require(process.mailbox)
      #expect(await failure { try await mailbox.call("a", within: ample) } == .notCallable)
      let remote = Mailbox(rawValue: mailbox.rawValue | 3 << 56)
      #expect(await failure { try await remote.call("a") } == .notCallable)
    }
  }
}
