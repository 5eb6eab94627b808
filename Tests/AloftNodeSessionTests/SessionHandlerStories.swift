import Aloft
import AloftNode
import NodeSupport
import Synchronization
import Testing

/// Handlers of sessions, and programs that wait for events, at nodes in one process.
@Suite(.serialized)
struct SessionHandlerStories {
  @Test("Each session is started at one node, and at another with its state when that one dies")
  func handlers() async throws {
    // Not so fast that a busy machine has one taken for dead.
    try await withCluster(["a", "b", "c"], timing: .relaxed) { nodes, _ in
      for node in nodes {
        try await eventually("all vote, as far as \(node.node.name) knows") {
          await node.node.status()?.members.filter { $0.isEstablished && $0.slots > 0 }.count == 3
        }
      }
      // Sessions are made where they are asked for. Some are older than the handlers.
      var made: [Session] = []
      for number in 0..<15 {
        made.append(try await nodes[number % 3].node.sessions.create(state: [UInt8(number)]))
      }
      let books = nodes.map { _ in Book() }
      for (node, book) in zip(nodes, books) { await node.node.sessions.serve(book) }
      for number in 15..<30 {
        made.append(try await nodes[number % 3].node.sessions.create(state: [UInt8(number)]))
      }
      let all = Set(made.map(\.id))
      try await eventually("all are started") {
        books.reduce(into: Set()) { $0.formUnion($1.running.keys) } == all
      }
      let running: Int = books.reduce(0) { $0 + $1.running.count }
      let new: Int = books.reduce(0) { $0 + $1.told.count { $0.hasPrefix("new") } }
      if (running, new) != (30, 15) { try requireNoDeath(nodes) }
      #expect(running == 30 && new == 15)
      for session in made { try await session.append([100]) }
      try await made[0].publish([1])
      try await eventually("changes are told of") {
        books.flatMap(\.told).count { $0 == "changed" } == 30
      }
      try await eventually("an event is told of") {
        books.flatMap(\.told).contains("published 1")
      }
      let (victim, other) = books[2].running.isEmpty ? (1, 2) : (2, 1)
      let lost = Set(books[victim].running.keys)
      #expect(!lost.isEmpty)
      await nodes[victim].end()
      #expect(books[victim].running.isEmpty, "they are stopped where the node has ended")
      try await eventually("those of the dead node are started elsewhere") {
        books[0].running.count + books[other].running.count == 30
      }
      for (number, session) in made.enumerated() where lost.contains(session.id) {
        let state = books[0].running[session.id] ?? books[other].running[session.id]
        #expect(state == [UInt8(number), 100])
      }
      for session in made.prefix(5) {
        try await nodes[other].node.sessions.get(session.id)?.close()
      }
      try await eventually("ends are told of") {
        books[0].running.count + books[other].running.count == 25
      }
      await nodes[0].node.sessions.serve(nil)
      #expect(books[0].running.isEmpty)
    }
  }

  @Test(
    "A session that ends in the turn of its creation starts with its first contents",
    arguments: [SessionDurability.local, .durable])
  func shortLife(durability: SessionDurability) async throws {
    try await withCluster(["a"]) { nodes, _ in
      let (sessions, book) = (nodes[0].node.sessions, Book())
      let options = SessionOptions(durability: durability)
      try await sessions.create(options: options).close()
      await sessions.serve(book)
      try await nodes[0].runtime.eventLoops[0].run {
        let state: [UInt8] = [7]
        guard let id = sessions.create(state.span.bytes, options: options, { #expect($1 == nil) })
        else { return }
        sessions.append(state.span.bytes, to: id) { #expect($1 == nil) }
        sessions.close(id) { #expect($1 == nil) }
      }
      try await eventually("it has ended") { book.told.last == "ended" }
      #expect(book.told.first == "new")
      #expect(book.seen.allSatisfy { $0.phase == .active })
      #expect(book.seen.first?.state == [7])
    }
  }

  @Test("A handler gets the local sessions that exist, and their writes before the next tick")
  func localSessions() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let (sessions, book) = (nodes[0].node.sessions, Book())
      let options = SessionOptions(durability: .local)
      let session: Session = try await sessions.create(state: [1], options: options)
      await sessions.serve(book)
      try await eventually("it is started") { book.running == [session.id: [1]] }
      let loop: EventLoop = nodes[0].runtime.eventLoops[0]
      for number: UInt8 in 2..<20 {
        try await session.put([number])
        // The first timer may still fire in the write's turn.
        for _ in 0..<2 { try await awaitTimer(on: loop) }
        #expect(book.running == [session.id: [number]])
      }
      let state: [UInt8] = [0]
      let id: SessionID? = sessions.create(state.span.bytes, options: options) { _, _ in }
      try await eventually("another thread's is started") { id.map { book.running[$0] } == [0] }
    }
  }

  @Test("A handler that answers each change with a local write lets its loop do other work")
  func endlessWrites() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let sessions: Sessions = nodes[0].node.sessions
      await sessions.serve(Rewriter(sessions: sessions))
      let session: Session = try await sessions.create(options: SessionOptions(durability: .local))
      let first: UInt64 = try await session.put([1])
      try await eventually("it goes on") { try await session.read().version > first + 100 }
      try await awaitTimer(on: nodes[0].runtime.eventLoops[0])
      await sessions.serve(nil)
    }
  }

  private func awaitTimer(on loop: EventLoop) async throws {
    let (fired, firing) = AsyncStream<Void>.makeStream()
    try await loop.run { _ = try loop.schedule(after: .milliseconds(1)) { firing.finish() } }
    for await _ in fired {}
  }

  @Test("Events come to a node's own program, wherever they are published")
  func outbox() async throws {
    try await withCluster(["a", "b"]) { nodes, _ in
      for node in nodes {
        try await eventually("both are there") {
          await node.node.status()?.members.count == 2
        }
      }
      let options = SessionOptions(durability: .durable)
      let made = try await nodes[0].node.sessions.create(options: options)
      try await made.publish([0])
      let other = try #require(try await nodes[1].node.sessions.get(made.id))
      var events = try await other.subscribe().makeAsyncIterator()
      #expect(try await events.next()?.bytes == [0])
      for number in 1..<5 {
        let published = try await made.publish([UInt8(number)])
        let event = try await events.next()
        #expect(event?.number == published)
        #expect(event?.bytes == [UInt8(number)])
      }
      try await made.close()
      await #expect(throws: SessionFailure.self) { _ = try await events.next() }
    }
  }
}

/// Writes a session again whenever it has changed.
private struct Rewriter: SessionHandler {
  let sessions: Sessions

  func started(_ session: Session, _ contents: Session.Contents, isNew: Bool) {}

  func changed(_ session: Session, _ contents: Session.Contents) {
    let state: [UInt8] = contents.state
    sessions.put(state.span.bytes, to: session.id) { _, _ in }
  }
}

/// What a handler was told.
private final class Book: SessionHandler {
  private let list = Mutex<[String]>([])
  private let states = Mutex<[SessionID: [UInt8]]>([:])
  private let allContents = Mutex<[Session.Contents]>([])

  var seen: [Session.Contents] { allContents.withLock { $0 } }
  var told: [String] { list.withLock { $0 } }
  var running: [SessionID: [UInt8]] { states.withLock { $0 } }

  private func note(_ text: String) { list.withLock { $0.append(text) } }

  func started(_ session: Session, _ contents: Session.Contents, isNew: Bool) {
    note(isNew ? "new" : "taken")
    allContents.withLock { $0.append(contents) }
    states.withLock { $0[session.id] = contents.state }
  }

  func changed(_ session: Session, _ contents: Session.Contents) {
    note("changed")
    allContents.withLock { $0.append(contents) }
    states.withLock { $0[session.id] = contents.state }
  }

  func published(_ session: Session, number: UInt64) { note("published \(number)") }

  func ended(_ session: Session, isExpired: Bool) {
    note("ended")
    states.withLock { $0[session.id] = nil }
  }

  func stopped(_ session: Session) {
    note("stopped")
    states.withLock { $0[session.id] = nil }
  }
}
