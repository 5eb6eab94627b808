import Aloft
import AloftEngine
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// A mailbox without a capacity slows the senders that are willing to wait, once its backlog is
/// above 64 MiB. A wait shows by its timeout, which can only make a send take longer.
@Suite(.serialized, .timeLimit(.minutes(2))) struct BacklogTests {
  enum Sender: CaseIterable { case taskOnLoop, taskOnOtherLoop, task, thread, whenRoom, broadcast }
  enum Receiver: CaseIterable { case asyncMailbox, asyncWorker, handler, worker }

  private static let timeout: Duration = .milliseconds(30)
  /// One message of 1 MiB, whose bytes all sends share.
  private static let payload: Guarded<MessageHolder> = .init(MessageHolder())

  private final class MessageHolder {
    let message: Message = Message(copying: [UInt8](repeating: 7, count: 1 << 20))
  }

  private static func large() -> Message {
    let holder: MessageHolder = payload.now
    return holder.message.share()
  }

  /// Counts messages, but holds the first one until it is opened.
  private final class Sink: Aloft.MailboxHandler, WorkerHandler, Sendable {
    let isOpen: Guarded<Bool> = .init(false)
    let count: Guarded<Int> = .init(0)

    func received(_ mailbox: Mailbox, _ message: consuming Message) { blockAndCount() }
    func received(_ worker: Worker, _ message: consuming Message) { blockAndCount() }

    private func blockAndCount() {
      _ = eventually { isOpen.now }
      count.with { $0 += 1 }
    }

    func waitAndCount() async throws {
      try await until("the sink opens") { isOpen.now }
      count.with { $0 += 1 }
    }
  }

  private final class Scripted: AsyncWorkerHandler {
    let body: @Sendable (Worker, Int) async throws -> Void

    init(_ body: @escaping @Sendable (Worker, Int) async throws -> Void) { self.body = body }

    func received(_ worker: Worker, _ message: consuming Message) async throws {
      try await body(worker, message.count)
    }
  }

  private static func withRuntime(
    _ body: (Runtime, Journal<String>) async throws -> Void
  ) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let log: Journal<String> = .init()
      runtime.limits.log.value = { log.add($0) }
      try await body(runtime, log)
    }
  }

  private static func open(
    _ kind: Receiver, _ sink: Sink, _ runtime: Runtime
  ) async throws -> Mailbox {
    let loop: Aloft.EventLoop = runtime.eventLoops[0]
    switch kind {
    case .handler: return try await runtime.mailbox(on: loop, handler: sink)
    case .asyncMailbox:
      let inbox: AsyncMailbox = try await runtime.mailbox(on: loop)
      Task { while await inbox.next() != nil { try await sink.waitAndCount() } }
      return inbox.mailbox
    case .worker:
      return try await runtime.supervise().addWorker("store", on: loop) { sink }.mailbox!
    case .asyncWorker:
      return try await runtime.supervise().addWorker("store", on: loop) {
        Scripted { _, _ in try await sink.waitAndCount() }
      }.mailbox!
    }
  }

  private static func send(
    as sender: Sender, to mailbox: Mailbox, within limit: Duration, _ runtime: Runtime
  ) async throws {
    switch sender {
    case .task: try await mailbox.send(large(), within: limit)
    case .taskOnLoop, .taskOnOtherLoop:
      let loop: Aloft.EventLoop = runtime.eventLoops[sender == .taskOnLoop ? 0 : 1]
      try await Task(executorPreference: loop.executor) {
        try await mailbox.send(large(), within: limit)
      }.value
    case .thread:
      try await runtime.eventLoops[1].runBlocking(within: ample) {
        try runtime.makeSender().send(large(), to: mailbox, within: limit)
      }
    case .whenRoom:
      let result: SendResult = await withCheckedContinuation { task in
        mailbox.whenRoom(within: limit) { task.resume(returning: $0) }
      }
      #expect(result == .accepted)
      mailbox.send(large())
    case .broadcast:
      let counts = try await runtime.registry.group("all").broadcast(large(), within: limit)
      #expect(counts.accepted == 1)
    }
  }

  @Test(
    "A sender waits up to its timeout and then sends, or goes on when the backlog shrinks",
    arguments: Sender.allCases, [Receiver.asyncMailbox, .asyncWorker])
  func waits(sender: Sender, receiver: Receiver) async throws {
    try await Self.withRuntime { runtime, log in
      let sink: Sink = Sink()
      defer { sink.isOpen.with { $0 = true } }
      let mailbox: Mailbox = try await Self.open(receiver, sink, runtime)
      try runtime.registry.group("all").join(mailbox)
      for _ in 0..<60 { try await Self.send(as: sender, to: mailbox, within: ample, runtime) }
      #expect(log.all.isEmpty)
      for _ in 0..<10 { #expect(mailbox.send(Self.large()) == .accepted) }
      try await until("the report") { !log.all.isEmpty }
      #expect(log.all[0].contains(receiver == .asyncWorker ? "worker \"store\"" : "mailbox 0x"))

      // A broadcast also needs its timeout for a round trip to the loop, so that one is longer.
      let limit: Duration = sender == .broadcast ? .milliseconds(500) : Self.timeout
      let start: ContinuousClock.Instant = .now
      try await Self.send(as: sender, to: mailbox, within: limit, runtime)
      #expect(start.duration(to: .now) >= limit - .milliseconds(5))

      async let patient: Void = Self.send(as: sender, to: mailbox, within: ample, runtime)
      try await Task.sleep(for: .milliseconds(10))
      #expect(await mailbox.statistics()?.received == 71)
      sink.isOpen.with { $0 = true }
      try await patient
      try await until("all are handled") { sink.count.now == 72 }
    }
  }

  @Test(
    "Senders wait, too, while the receiver blocks its loop, so that messages pile up in the inbox",
    arguments: [Sender.task, .taskOnOtherLoop, .thread], [Receiver.handler, .worker])
  func blockedLoop(sender: Sender, receiver: Receiver) async throws {
    try await Self.withRuntime { runtime, _ in
      let sink: Sink = Sink()
      defer { sink.isOpen.with { $0 = true } }
      let mailbox: Mailbox = try await Self.open(receiver, sink, runtime)
      let sent: Guarded<Int> = .init(0)
      let producer: Task<Void, any Error> = Task {
        for _ in 0..<200 {
          try await Self.send(as: sender, to: mailbox, within: ample, runtime)
          sent.with { $0 += 1 }
        }
      }
      try await until("the limit is reached") { sent.now >= 64 }
      try await Task.sleep(for: Self.timeout)
      // The loop may have corrected the estimate once before it blocked.
      #expect(sent.now <= 130)
      sink.isOpen.with { $0 = true }
      try await producer.value
      try await until("all are handled") { sink.count.now == 200 }
    }
  }

  @Test("Messages count with the memory that they take, in all priorities")
  func smallMessages() async throws {
    try await Self.withRuntime { runtime, log in
      let inbox: AsyncMailbox = try await runtime.mailbox()
      // With its header, such a message just misses a block of 2 KiB, and takes 4 KiB.
      let bytes: [UInt8] = Array(repeating: 1, count: 1_985)
      for number in 0..<16_300 {
        inbox.mailbox.send(bytes, priority: number % 3 == 0 ? .low : .normal)
      }
      #expect(await inbox.mailbox.statistics()?.depth == 16_300 && log.all.isEmpty)
      for _ in 0..<200 { inbox.mailbox.send(bytes) }
      try await until("the report") { !log.all.isEmpty }
      #expect(log.all[0].contains("mailbox backlog") && log.all[0].contains("take 64 MiB"))
      inbox.mailbox.close(drain: false)
    }
  }

  @Test("A worker and a reading task don't wait for their own mailboxes")
  func ownMailbox() async throws {
    try await Self.withRuntime { runtime, _ in
      let count: Guarded<Int> = .init(0)
      let worker: Worker = try await runtime.supervise().addWorker {
        Scripted { worker, bytes in
          guard bytes == 1 else { return count.with { $0 += 1 } }
          for _ in 0..<100 { try await worker.mailbox!.send(Self.large(), within: ample) }
        }
      }
      worker.send([1])
      try await until("the worker has handled all") { count.now == 100 }

      let inbox: AsyncMailbox = try await runtime.mailbox()
      inbox.mailbox.send([1])
      _ = await inbox.next()
      for _ in 0..<100 { try await inbox.mailbox.send(Self.large(), within: ample) }
      #expect(await inbox.mailbox.statistics()?.depth == 100)
      inbox.mailbox.close(drain: false)
    }
  }

  @Test("A sender that waits for a process worker learns that its mailbox has closed")
  func processWorker() async throws {
    try await Self.withRuntime { runtime, log in
      let program: ProcessProgram = .init("/bin/sleep", arguments: ["600"])
      let supervisor: Aloft.Supervisor = try await runtime.supervise()
      let process: Aloft.ProcessWorker = try await supervisor.addProcess(
        "sleeper", program, stopWithin: .zero, handler: Deaf())
      let mailbox: Mailbox = try #require(process.mailbox)
      for _ in 0..<80 { mailbox.send(Self.large()) }
      try await until("the report") { log.all.first?.contains("worker \"sleeper\"") == true }
      async let code: AloftError.Code? = failure { try await mailbox.send([1], within: ample) }
      try await Task.sleep(for: .milliseconds(10))
      mailbox.close(drain: false)
      #expect(await code == .closed)
      await supervisor.shutDown()
    }
  }

  private final class Deaf: ProcessHandler {
    func received(_ worker: Aloft.ProcessWorker, _ bytes: RawSpan) {}
  }

  @Test(
    "A connection's task that sends to a slow worker stops reading",
    arguments: SocketProfile.allCases)
  func connection(profile: SocketProfile) async throws {
    try await Self.withRuntime { runtime, log in
      let sink: Sink = Sink()
      defer { sink.isOpen.with { $0 = true } }
      let store: Mailbox = try await Self.open(.asyncWorker, sink, runtime)
      let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0)) { connection in
        // Each line stands for a large upload.
        for try await _ in connection.lines { try await store.send(Self.large(), within: ample) }
      }
      let client: PlainClient = try PlainClient(listener.address, profile: profile)
      defer { client.close() }
      #expect(client.send(String(repeating: "upload\n", count: 400)))
      try await until("the report") { !log.all.isEmpty }
      try await Task.sleep(for: Self.timeout)
      #expect(try #require(await store.statistics()).depth <= 130)
      sink.isOpen.with { $0 = true }
      try await until("all are handled") { sink.count.now == 400 }
    }
  }
}
