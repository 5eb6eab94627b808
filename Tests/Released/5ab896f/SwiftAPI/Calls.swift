import Aloft
import Synchronization

private struct Refusal: Error {}

/// Answers in the way that a message names, and keeps the call of "later".
private final class Clerk: MailboxHandler, Sendable {
  let kept: Mutex<Mailbox.IncomingCall?> = Mutex(nil)

  func received(_ mailbox: Mailbox, _ message: consuming Message) {
    let call: Mailbox.IncomingCall? = message.incomingCall
    let answer: [UInt8] = bytes("yes")
    let isAnswered: Bool
    switch message.text {
    case "message": isAnswered = message.reply(Message(copying: answer))
    case "span": isAnswered = message.reply(answer.span.bytes)
    case "array": isAnswered = message.reply(answer)
    case "text": isAnswered = message.reply("yes")
    case "refuse": isAnswered = message.refuse(Refusal())
    case "call message": isAnswered = call?.reply(Message(copying: answer)) == true
    case "call span": isAnswered = call?.reply(answer.span.bytes) == true
    case "call array": isAnswered = call?.reply(answer) == true
    case "call text": isAnswered = call?.reply("yes") == true
    case "call refuse": isAnswered = call?.refuse(Refusal()) == true
    case "later": return kept.withLock { $0 = call }
    default: return
    }
    check(isAnswered && call?.isAwaited == false, "an answer ends its call")
    check(!message.reply("again"), "only the first answer counts")
  }
}

private func code(of body: () async throws -> Void) async -> AloftError.Code? {
  (await thrown(by: body) as? AloftError)?.code
}

func calls(in runtime: Runtime) async throws {
  let broken = Message(copying: [0x61, 0xff])
  check(broken.text == "a\u{fffd}" && broken.validatedText == nil, "bytes that are no text")
  check(broken.byteArray == [0x61, 0xff] && broken.incomingCall == nil, "a plain message")
  check(Message(copying: "é").validatedText == "é", "a text")

  let clerk = Clerk()
  let mailbox: Mailbox = try await runtime.mailbox(handler: clerk)
  for way in ["message", "span", "array", "text"].flatMap({ [$0, "call \($0)"] }) {
    check(try await mailbox.call(way, within: patience) == "yes", "a reply by \(way)")
  }
  check(try await mailbox.call(bytes("text"), within: patience) == bytes("yes"), "bytes")
  let reply: Message = try await mailbox.call(
    Message(copying: "text"), priority: .urgent, within: patience)
  check(reply.text == "yes", "a message")
  for way in ["refuse", "call refuse"] {
    let error = await thrown { _ = try await mailbox.call(way, within: patience) }
    check(error is Refusal, "the handler's error, by \(way)")
  }
  check(await code { _ = try await mailbox.call("drop", within: patience) } == .noReply, "no reply")

  async let later: String = mailbox.call("later", within: patience)
  try await eventually("a call is kept") { clerk.kept.withLock { $0?.isAwaited == true } }
  check(clerk.kept.withLock { $0?.reply("now") } == true, "an answer from another thread")
  check(try await later == "now", "reaches its caller")
  let late = await code { _ = try await mailbox.call("later", within: .milliseconds(20)) }
  check(late == .timedOut, "a call's limit")

  let registry: Registry = runtime.registry
  async let named: String = registry.call("text", to: "clerk", within: patience)
  try registry.register("clerk", mailbox)
  check(try await named == "yes", "a call by name")
  let array: [UInt8] = try await registry.call(bytes("text"), to: "clerk", within: patience)
  let message: Message = try await registry.call(
    Message(copying: "text"), to: "clerk", priority: .low, within: patience)
  check(array == bytes("yes") && message.text == "yes", "its other forms")
  let unknown = await code { _ = try await registry.call("text", to: "nobody", within: .zero) }
  check(unknown == .nameUnknown, "a name without an owner")

  let listener = try await runtime.listen(on: SocketAddress("127.0.0.1", 0)) { connection in
    for try await _ in connection.messages {}
  }
  let connection: AsyncConnection = try await runtime.connect(to: listener.address)
  try registry.register("wire", connection.connection)
  let refused = await code { _ = try await registry.call("text", to: "wire", within: patience) }
  check(refused == .notCallable, "a connection takes no calls")
  await connection.close()
}

/// Suspends in each message, and answers with all that it has got.
private final class Diary: AsyncWorkerHandler {
  static let stops: Atomic<Int> = Atomic(0)
  private var entries: [String] = []

  func started(_ worker: Worker) async throws { entries.append("started") }

  func received(_ worker: Worker, _ message: consuming Message) async throws {
    try await Task.sleep(for: .milliseconds(entries.count == 1 ? 20 : 1))
    entries.append(message.text)
    message.reply(entries.joined(separator: " "))
  }

  func stopping(_ worker: Worker) async { Self.stops.add(1, ordering: .relaxed) }

  func linkEnded(_ worker: Worker, _ other: Mailbox) -> Bool { true }
}

/// It has only the method without a default.
private final class Echo: AsyncWorkerHandler {
  func received(_ worker: Worker, _ message: consuming Message) async throws {
    message.reply(message.byteArray)
  }
}

func workers(in runtime: Runtime) async throws {
  let supervisor = try await runtime.supervise { try .worker("echo") { Echo() } }
  let diary: Worker = try await supervisor.addWorker("diary", stopWithin: patience) { Diary() }
  diary.send(Message(copying: "a"))
  check(try await diary.call("b", within: patience) == "started a b", "one message at a time")
  guard let echo: Worker = try await supervisor.worker("echo") else {
    return check(false, "a worker by its name")
  }
  check(try await echo.call([1, 2], within: patience) == [1, 2], "bytes")
  check(try await echo.call(Message(copying: "c"), within: patience).text == "c", "a message")
  await supervisor.shutDown()
  check(Diary.stops.load(ordering: .relaxed) == 1, "a regular stop")
}
