import Aloft
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// One of each thing that a program may keep of a runtime that has ended.
final class EndedRuntime: @unchecked Sendable {
  // @unchecked: one caller at a time uses it.
  final class Silent: ConnectionHandler, MailboxHandler, ProcessHandler {
    let calls: Guarded<[Mailbox.IncomingCall]> = .init([])

    func received(_ connection: Connection, _ bytes: RawSpan) {}
    func received(_ worker: ProcessWorker, _ bytes: RawSpan) {}
    func received(_ mailbox: Mailbox, _ message: consuming Message) {
      if let call = message.incomingCall { calls.with { $0.append(call) } }
    }
  }

  /// What belongs to the loop's thread while that runs.
  struct Bound: @unchecked Sendable {
    // @unchecked: it isn't used before the loop's end.
    let timer: LoopTimer
    let watch: DescriptorWatch
    let work: BlockingWork
    let local: LocalPool<Int>
  }

  let runtime: Runtime
  let loop: EventLoop
  let handler: Silent = .init()
  let listener: Listener
  let connection: Connection
  let stream: AsyncConnection
  let mailbox: Mailbox
  let inbox: AsyncMailbox
  let sender: MailboxSender
  let monitor: Monitor
  let link: Link
  let nameWatch: Registry.Watch
  let queue: Queue
  let feed: QueueFeed
  let pool: Pool<Int>
  var lease: Lease<Int>?
  let supervisor: Supervisor
  let worker: Worker
  let process: ProcessWorker
  let bound: Bound
  /// Never readable.
  let descriptor: Int32

  init() async throws {
    runtime = try Runtime(.init(eventLoops: 2))
    let loop: EventLoop = runtime.eventLoops[0]
    self.loop = loop
    listener = try await runtime.listen(on: .init("127.0.0.1", 0), handler: handler)
    connection = try await runtime.connect(to: listener.address, on: loop, handler: handler)
    stream = try await runtime.connect(to: listener.address, on: loop)
    mailbox = try await runtime.mailbox(on: loop, handler: handler)
    inbox = try await runtime.mailbox(on: loop)
    sender = runtime.makeSender()
    sender.send("gathered", to: mailbox)
    monitor = runtime.monitor(mailbox) { _ in }
    link = runtime.link(mailbox, inbox.mailbox)
    nameWatch = try runtime.registry.watch("name", on: loop) { _ in }
    queue = try Queue()
    feed = queue.feed(loop) { _ in }
    let pool: Pool<Int> = try Pool(runtime, size: 2) { 7 }
    self.pool = pool
    lease = try await pool.lease()
    supervisor = try await runtime.supervise(on: loop)
    worker = try await supervisor.addWorker("worker") { Actor("worker", Journal()) }
    process = try await supervisor.addProcess(
      "process", .init("/bin/true"), restart: .temporary, handler: handler)
    let descriptor: Int32 = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
    self.descriptor = descriptor
    bound = try await loop.run {
      Bound(
        timer: try loop.schedule(after: .seconds(600)) {},
        watch: try loop.watch(descriptor: descriptor, for: .readable) { _, _ in },
        work: try loop.runBlocking({}, completion: { _ in }), local: pool.local)
    }
    let caller = Task { [mailbox] in try await mailbox.call("call", within: .seconds(600)) }
    try await until("the call arrives") { !handler.calls.now.isEmpty }
    await runtime.shutdown(within: .zero)
    await #expect(throws: AloftError.self) { try await caller.value }
  }

  deinit { close(descriptor) }
}
