import Aloft
import Dispatch
import Synchronization

private final class Counter: MailboxHandler, Sendable {
  private let counted: Atomic<Int> = Atomic(0)

  var count: Int { counted.load(ordering: .relaxed) }

  func increment() { counted.add(1, ordering: .relaxed) }

  func received(_ mailbox: Mailbox, _ message: consuming Message) { increment() }
}

private func result(
  of wait: (Duration, @escaping @Sendable (SendResult) -> Void) -> Void
) async -> SendResult {
  await withCheckedContinuation { done in wait(patience) { done.resume(returning: $0) } }
}

/// Blocks its thread whenever the mailbox is full.
private func sendThrice(_ rounds: Int, to mailbox: Mailbox, in runtime: Runtime) throws {
  let sender: MailboxSender = runtime.makeSender()
  for _ in 0..<rounds {
    try sender.send(Message(copying: [1]), to: mailbox, within: patience)
    try sender.send([2], to: mailbox, priority: .normal, within: patience)
    try sender.send("3", to: mailbox, within: patience)
  }
  try sender.flush(within: patience)
}

/// The ways to wait for room.
func room(in runtime: Runtime) async throws {
  let counter = Counter()
  let mailbox: Mailbox = try await runtime.mailbox(MailboxOptions(capacity: 4), handler: counter)
  try await withCheckedThrowingContinuation { (done: CheckedContinuation<Void, any Error>) in
    DispatchQueue.global().async {
      done.resume(with: Result { try sendThrice(20, to: mailbox, in: runtime) })
    }
  }
  try await eventually("all that a sender has waited for") { counter.count == 60 }

  let loop: EventLoop = runtime.eventLoops[0]
  check(await result(of: loop.whenRoom) == .accepted, "room in a loop's inbox")
  try await loop.execute(within: patience) { counter.increment() }
  try await eventually("a closure is executed") { counter.count == 61 }

  let listener = try await runtime.listen(on: SocketAddress("127.0.0.1", 0)) { connection in
    for try await piece in connection.messages { try await connection.write(piece) }
  }
  let client: AsyncConnection = try await runtime.connect(to: listener.address)
  let connection: Connection = client.connection
  check(await result(of: connection.whenRoom) == .accepted, "room in a connection's queue")
  try await connection.post(Message(copying: "a"), within: patience)
  try await connection.post(bytes("b"), within: patience)
  try await connection.post("c", within: patience)

  let group: Registry.Group = try runtime.registry.group("room")
  try group.join(connection)
  check(await result(of: group.whenRoom) == .accepted, "room at a group's members")
  check(try await group.broadcast(Message(copying: "d"), within: patience) == (1, 1), "a message")
  check(try await group.broadcast(bytes("e"), within: patience) == (1, 1), "bytes")
  check(try await group.broadcast("f", priority: .normal, within: patience) == (1, 1), "a text")
  var echoed: [UInt8] = []
  for try await piece in client.messages {
    echoed += piece
    if echoed.count >= 6 { break }
  }
  check(echoed == bytes("abcdef"), "posts and broadcasts arrive in order")
  await client.reset()
  try await eventually("no room after the end") { await result(of: connection.whenRoom) == .closed }
}
