import Aloft
import RuntimeSupport
import TestSupport
import Testing

/// Makes each public call on what is left of a runtime, and notes the results that differ from
/// docs/reference/GUARANTEES.md. Overloads that only convert their bytes are left out.
final class LateCalls: Sendable {
  let mistakes: Journal<String> = .init()
  /// Callbacks that were promised and haven't come.
  let owed: Guarded<Int> = .init(0)
  private let old: EndedRuntime
  private static let codes: [AloftError.Code: String] = [
    .closed: "closed", .ownerEnded: "ownerEnded", .nameUnknown: "nameUnknown",
    .timedOut: "timedOut",
  ]
  private static let long: Duration = .seconds(600)

  init(_ old: EndedRuntime) { self.old = old }

  /// A call's result or its error's code is `wanted`, as a text.
  private func check<Value>(_ wanted: String, line: Int = #line, _ call: () throws -> Value) {
    do { note(try call(), wanted, line) } catch { note(error, wanted, line) }
  }

  private nonisolated(nonsending) func wait<Value>(
    _ wanted: String, line: Int = #line, _ call: nonisolated(nonsending) () async throws -> Value
  ) async {
    do { note(try await call(), wanted, line) } catch { note(error, wanted, line) }
  }

  private func note(_ result: Any, _ wanted: String, _ line: Int) {
    var text = String(describing: result)
    if (result as? PoolError)?.code == .closed { text = "closed" }
    if let code = (result as? AloftError)?.code { text = Self.codes[code] ?? text }
    if text != wanted, text != "Optional(\(wanted))" {
      mistakes.add("line \(line): \(text), not \(wanted)")
    }
  }

  /// A callback that has to come, with `wanted`.
  private func told<Value>(_ wanted: String, line: Int = #line) -> @Sendable (Value) -> Void {
    owed.with { $0 += 1 }
    return { [self] result in
      note(result, wanted, line)
      owed.with { $0 -= 1 }
    }
  }

  /// The calls that don't suspend.
  func makePlain() {
    useLoop(old.loop, old.bound)
    useConnection(old.connection)
    useMailbox(old.mailbox, old.sender)
    useRegistry(old.runtime.registry, old.mailbox)
    usePool(old.pool)
    useWorker(old.worker)
  }

  /// The calls that do, in the caller's isolation.
  nonisolated(nonsending) func makeAsync() async {
    await awaitRuntime(old.runtime, old.loop)
    await awaitConnections(old.runtime, old.stream)
    await awaitMailboxes(old.runtime, old.mailbox)
    await awaitPool(old.pool)
    await awaitSupervisor(old.supervisor, old.worker)
  }

  private func useLoop(_ loop: EventLoop, _ bound: EndedRuntime.Bound) {
    check("true") { old.runtime.isShuttingDown && old.runtime.shutdownReport != nil }
    check("0") { old.runtime.statistics.open }
    check("true") { old.runtime.eventLoops.contains(old.runtime.nextEventLoop()) }
    let counted: @Sendable (Int) -> Void = told("2")
    old.runtime.snapshot(within: Self.long) { counted($0.loops.count) }
    check("false") { loop.isCurrent || EventLoop.current != nil }
    check("closed") { try old.runtime.hold() }
    check("closed") { try loop.execute {} }
    check("closed") { try old.runtime.execute(on: loop) {} }
    loop.whenRoom(within: Self.long, told("closed"))
    check("closed") { try loop.schedule(after: .zero) {} }
    check("false") { bound.timer.rearm(after: .zero) || bound.timer.cancel() }
    check("closed") { try loop.watch(descriptor: old.descriptor, for: .readable) { _, _ in } }
    check("closed") { try bound.watch.update(descriptor: old.descriptor, for: .writable) }
    check("false") { bound.watch.cancel() }
    check("closed") { try loop.runBlocking({}, completion: { _ in }) }
    check("closed") { try loop.runBlocking(startingWithin: Self.long, {}, completion: { _ in }) }
    bound.work.cancel()
    check("closed") { try loop.openMailbox(handler: old.handler) }
    check("closed") { try loop.openMailboxes(contexts: 0..<2, handler: old.handler) }
    old.feed.cancel()
    let ended: @Sendable (Bool) -> Void = told("true")
    old.queue.feed(loop, { _ in }, ended: { ended(true) })
    check("accepted") { old.queue.tryPush("kept") }
    check("4") { old.queue.tryPop()?.count }
  }

  private func useConnection(_ connection: Connection) {
    let bytes: [UInt8] = [1]
    check("closed") { connection.write(bytes) }
    check("closed") { connection.writeFrame(bytes.span.bytes) }
    check("closed") { connection.post(bytes) }
    connection.whenRoom(within: Self.long, told("closed"))
    check("closed") { try connection.schedule(after: .zero) {} }
    connection.pauseReading()
    connection.resumeReading()
    connection.setHandler(old.handler)
    check("()") { try connection.setHandler(old.handler, options: .init()) }
    connection.context = 1
    check("0") { connection.context + UInt(connection.queuedBytes) }
    check("false") { connection.isOpen || connection.isHeldUp || connection.isReadingPaused }
    check("nil") { connection.localAddress ?? connection.remoteAddress }
    connection.finishWriting()
    connection.close()
    connection.reset()
    connection.postClose()
    connection.postReset()
    old.runtime.monitor(connection, told("gone"))
  }

  private func useMailbox(_ mailbox: Mailbox, _ sender: MailboxSender) {
    check("false") { mailbox.isOpen }
    check("0") { mailbox.context }
    check("closed") { mailbox.send("m") }
    check("closed") { mailbox.send(Message(copying: "m")) }
    mailbox.whenRoom(within: Self.long, told("closed"))
    mailbox.attach(old.connection)
    mailbox.detach(old.connection)
    mailbox.close(drain: true)
    let call: Mailbox.IncomingCall = old.handler.calls.now[0]
    check("false") { call.isAwaited || call.reply("r") || call.refuse(Told(word: "no")) }
    check("closed") { sender.send("m", to: mailbox) }
    check("closed") { try sender.send("m", to: mailbox, within: Self.long) }
    check("true") { sender.flush() }
    check("()") { try sender.flush(within: Self.long) }
    check("closed") { old.runtime.makeSender().send("m", to: mailbox) }
    check("false") { old.monitor.cancel() }
    old.runtime.monitor(mailbox, told("gone"))
    old.link.cancel()
    old.runtime.link(mailbox, old.inbox.mailbox).cancel()
  }

  private func useRegistry(_ registry: Registry, _ mailbox: Mailbox) {
    check("ownerEnded") { try registry.register("name", mailbox) }
    check("ownerEnded") { try registry.takeOver("name", mailbox) }
    check("ownerEnded") { try registry.replace("name", expected: mailbox, with: mailbox) }
    check("nameUnknown") { try registry.unregister("name", mailbox) }
    check("nil") { registry.lookUp("name") }
    check("0") { registry.nameCount + registry.idCount + registry.groupCount }
    registry.forEachName { _, _ in true }
    check("unknown") { registry.send("m", to: "name") }
    old.nameWatch.cancel()
    check("nil") { try registry.watch("name", on: old.loop) { _ in }.initial }
    guard let group: Registry.Group = try? registry.group("group") else {
      return mistakes.add("no group")
    }
    check("ownerEnded") { try group.join(mailbox) }
    check("nameUnknown") { try group.leave(mailbox) }
    check("true") { group.pick() == nil && group.members.isEmpty }
    check("unknown") { group.send("m") }
    check("0") { group.broadcast("m").members }
    group.whenRoom(within: Self.long, told("closed"))
    check("[]") { group.watch(on: old.loop) { _ in }.initialMembers }
  }

  private func usePool(_ pool: Pool<Int>) {
    check("true") { pool.tryLease() == nil }
    check("true") { pool.local.tryLease() == nil }
    check("true") { old.bound.local.tryLease() == nil }
    let refused: @Sendable (Any) -> Void = told("closed")
    pool.lease(waitMax: Self.long) { answer in
      switch consume answer {
      case .success: refused("a lease")
      case .failure(let error): refused(error)
      }
    }
    pool.name = "late"
    pool.evict { _ in false }
    check("()") { try pool.resize(size: 1) }
    check("7") { old.lease?.resource }
  }

  private func useWorker(_ worker: Worker) {
    check("nil") { worker.mailbox ?? old.process.mailbox }
    check("closed") { worker.send("m") }
    check("closed") { old.process.send("m") }
    worker.reportProgress()
    worker.fail(Told(word: "late"))
    worker.finish()
  }

  private nonisolated(nonsending) func awaitRuntime(_ runtime: Runtime, _ loop: EventLoop) async {
    await runtime.shutdown(within: Self.long)
    _ = await runtime.snapshot(within: Self.long)
    await wait("closed") { try await runtime.withHold {} }
    await wait("closed") { try await loop.run {} }
    await wait("closed") { try await loop.execute(within: Self.long) {} }
    await wait("closed") { try await loop.runBlocking(within: Self.long) {} }
    await wait("closed") { try await loop.runBlocking(startingWithin: Self.long) {} }
    await wait("closed") {
      try await loop.ready(descriptor: old.descriptor, for: .readable, within: Self.long)
    }
    await wait("timedOut") { try await Queue().pop(within: .milliseconds(2))?.word }
  }

  private nonisolated(nonsending) func awaitConnections(
    _ runtime: Runtime, _ stream: AsyncConnection
  ) async {
    let address: SocketAddress = old.listener.address
    await wait("closed") { try await runtime.listen(on: address, handler: old.handler) }
    await wait("closed") { try await runtime.listen(on: address) { _ in } }
    await wait("closed") { try await runtime.listen(inherited: old.descriptor) { _ in } }
    await wait("closed") { try await runtime.withListener(on: address, serve: { _ in }, { _ in }) }
    await wait("closed") { try await runtime.connect(to: address, handler: old.handler) }
    await wait("closed") { try await runtime.connect(to: address) }
    await wait("closed") { try await runtime.withConnection(to: address) { _ in } }
    await old.listener.close()
    await wait("closed") { try await old.connection.post("m", within: Self.long) }
    await wait("closed") { try await stream.write("m") }
    await wait("closed") { try await stream.withNextMessage { $0.byteCount } }
    await wait("closed") { for try await _ in stream.messages {} }
    await wait("closed") { for try await _ in stream.lines {} }
    await stream.finishWriting()
    await stream.close()
    await stream.reset()
  }

  private nonisolated(nonsending) func awaitMailboxes(_ runtime: Runtime, _ mailbox: Mailbox) async
  {
    await wait("closed") { try await runtime.mailbox(handler: old.handler) }
    await wait("closed") { try await runtime.mailbox() }
    await wait("closed") { try await mailbox.send("m", within: Self.long) }
    await wait("closed") { try await mailbox.call("m", within: Self.long) }
    await wait("nil") { await mailbox.statistics() }
    await wait("nil") { await old.inbox.next()?.word }
    await wait("closed") { try await runtime.registry.call("m", to: "name", within: Self.long) }
    await wait("closed") { try await runtime.registry.group("g").broadcast("m", within: Self.long) }
  }

  private nonisolated(nonsending) func awaitPool(_ pool: Pool<Int>) async {
    await wait("closed") { try await pool.withLease(waitMax: Self.long) { $0 } }
    await wait("closed") { try await pool.lease(waitMax: Self.long).resource }
    await wait("closed") { try await pool.statistics }
    await pool.drain(within: Self.long)
    check("()") { try old.lease.take()?.end() }
    await pool.drain()
    await wait("closed") {
      let late: Pool<Int> = try Pool(old.runtime, size: 1) { 7 }
      return try await late.withLease(waitMax: Self.long) { $0 }
    }
  }

  private nonisolated(nonsending) func awaitSupervisor(_ supervisor: Supervisor, _ worker: Worker)
    async
  {
    await wait("closed") { try await old.runtime.supervise() }
    await wait("closed") { try await supervisor.addWorker { Actor("late", Journal()) } }
    await wait("closed") {
      try await supervisor.addProcess(nil, .init("/bin/true"), handler: old.handler)
    }
    await wait("closed") { try await supervisor.worker("worker") }
    await wait("closed") { try await supervisor.process("process") }
    await wait("closed") { try await supervisor.workers() }
    await wait("closed") { try await supervisor.processes() }
    await wait("closed") { try await supervisor.stop("worker") }
    await wait("closed") { try await supervisor.start("worker") }
    await wait("closed") { try await supervisor.restart(worker) }
    await wait("closed") { try await supervisor.remove(worker) }
    await wait("closed") { try await supervisor.statistics() }
    for await _ in supervisor.events {}
    await supervisor.shutDown()
    await wait("closed") { try await worker.call("m", within: Self.long) }
    await wait("closed") { try await worker.statistics() }
    await wait("closed") { try await old.process.pid() }
    await wait("closed") { try await old.process.signal(0) }
  }
}
