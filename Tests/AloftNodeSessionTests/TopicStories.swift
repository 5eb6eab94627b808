import Aloft
import AloftHTTP
import AloftNode
import AloftNodeHTTP
import NodeSupport
import TestSupport
import Testing

/// The parts of a response's body, as another server would write them.
private final class Page: Sendable {
  private let received = Guarded<String>("")
  let task: Task<Void, any Error>

  init(_ response: HTTPResponse) {
    task = Task { [received] in
      try await response.writeBody { part in
        received.with { $0 += String(decoding: part, as: UTF8.self) }
      }
    }
  }

  var text: String { received.with { $0 } }
  var lastID: String {
    String(text.split(separator: "\n").last { $0.hasPrefix("id: ") }?.dropFirst(4) ?? "")
  }

  func shows(_ part: String) async throws { try await eventually(part) { text.contains(part) } }
}

/// Topics on real nodes.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct TopicStories {
  @Test("Writers at all nodes send the same keys: each is stored once, and all read one order")
  func keys() async throws {
    try await withVoters { nodes, _ in
      let topics: [Topic] = nodes.map { node in
        var sessions: Sessions = node.node.sessions
        sessions.patience = .seconds(120)
        return sessions.topic("room")
      }
      let told: Set<Topic.Item> = try await withThrowingTaskGroup(of: Topic.Item.self) { tasks in
        for number: UInt8 in 0..<50 {
          for topic in topics {
            tasks.addTask { .event([number], try await topic.publish([number], key: "\(number)")) }
          }
        }
        return try await tasks.reduce(into: []) { $0.insert($1) }
      }
      #expect(told.count == 50)
      var orders: Set<[Topic.Item]> = []
      for topic in topics {
        #expect(try await topic.cursor.number == 50)
        orders.insert(try await topic.events(from: .oldest).prefix(50).reduce([]) { $0 + [$1] })
      }
      #expect(orders.map(Set.init) == [told])
    }
  }

  @Test("A cursor that is too old, from the future or of an earlier topic gives a gap")
  func gaps() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let sessions: Sessions = nodes[0].node.sessions
      let topic: Topic = sessions.topic("t", history: .init(events: 2), durability: .durable)
      let epoch: UInt64 = try await topic.publish([1]).epoch
      func at(_ number: UInt64) -> TopicCursor { TopicCursor(epoch: epoch, number: number) }
      var slow = topic.events(after: at(0)).makeAsyncIterator()
      #expect(try await slow.next() == .event([1], at(1)))
      try await topic.publish([2])
      #expect(try await topic.publish(contentsOf: [[3], [4]]) == at(4))
      for cursor in [at(1), at(5), at(.max), TopicCursor(epoch: 2, number: 3)] {
        var reader = topic.events(after: cursor).makeAsyncIterator()
        #expect(try await [reader.next(), reader.next()] == [.gap(at(2)), .event([3], at(3))])
      }
      for item in [Topic.Item.gap(at(2)), .event([3], at(3)), .event([4], at(4))] {
        #expect(try await slow.next() == item)
      }
      try await sessions.get(named: "topic/t")?.close()
      let anew: TopicCursor = try await topic.publish([5])
      #expect(anew.epoch != epoch && TopicCursor("\(anew)") == anew)
      #expect(try await slow.next() == .gap(.init(epoch: anew.epoch, number: anew.number - 1)))
      #expect(try await slow.next() == .event([5], anew))
    }
  }

  @Test("All calls give a place the same text, and one with another event's proof is refused")
  func proofs() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let topic: Topic = nodes[0].node.sessions.topic("t", durability: .durable)
      let own: TopicCursor = try await topic.publish([1], key: "k")
      var found: [TopicCursor?] = try await [
        topic.publish([1], key: "k"), topic.cursor, topic.read().cursor, topic.info()?.cursor,
      ]
      for try await case .event(_, let cursor) in topic.events(from: .oldest).prefix(1) {
        found.append(cursor)
      }
      #expect(found.map { $0?.description } == Array(repeating: "\(own)", count: 5))
      let lost: TopicCursor = try #require(TopicCursor(own.description.dropLast(6) + "zzzzzz"))
      let failure = await #expect(throws: SessionFailure.self) {
        try await topic.publish([2], state: [2], ifUnchangedSince: lost)
      }
      #expect(failure?.code == .conflict)
      try await topic.publish([2], state: [2], ifUnchangedSince: own)
      var reader = topic.events(after: lost).makeAsyncIterator()
      #expect(try await reader.next() == .gap(TopicCursor(epoch: own.epoch, number: 0)))
    }
  }

  @Test("What isn't possible is refused, and the largest event isn't")
  func limits() async throws {
    try await withCluster(["a"]) { nodes, _ in
      func failure(_ name: String, _ history: Topic.History, bytes: Int) async -> SessionFailure? {
        let topic = nodes[0].node.sessions.topic(name, history: history, durability: .durable)
        do { try await topic.publish(Array(repeating: 0, count: bytes)) } catch {
          return error as? SessionFailure
        }
        return nil
      }
      #expect(await failure("", .init(), bytes: 1)?.code == .invalid)
      #expect(await failure("a", .init(events: 65_536), bytes: 1)?.code == .invalid)
      #expect(await failure("a", .init(bytes: 10), bytes: 11)?.code == .limit)
      #expect(await failure("a", .init(bytes: 10), bytes: 0) == nil)
      #expect(await failure("b", .init(), bytes: 1 << 20) == nil)
      #expect(await failure("b", .init(), bytes: 1 << 20 + 1)?.code == .limit)
      let topic: Topic = nodes[0].node.sessions.topic("a", durability: .durable)
      let empty = await #expect(throws: SessionFailure.self) {
        try await topic.publish([], key: "")
      }
      #expect(empty?.code == .invalid)
    }
  }

  @Test("One user's streams of a topic end before its next event, and all other readers go on")
  func revocation() async throws {
    try await withVoters { nodes, _ in
      let (here, there): (Sessions, Sessions) = (nodes[0].node.sessions, nodes[1].node.sessions)
      let (room, inbox): (Topic, Topic) = (there.topic("room"), there.topic("inbox"))
      // A page that was rendered with the cursor of one of its two topics.
      let start: TopicCursor = try await room.cursor
      func open(_ user: String, _ topics: [Topic], _ fields: HTTPFields = [:]) async throws -> Page
      {
        let login: Session = try await there.create(principal: there.principal(user))
        let request = HTTPRequest(.get, "/?after=\(start)", fields: fields)
        let page = Page(.events(of: topics, resuming: request, while: login))
        try await page.shows("id: ")
        return page
      }
      let (ada, bob): (Page, Page) = try await (open("ada", [room, inbox]), open("bob", [room]))
      try await here.topic("room").publish(Array("open".utf8))
      try await here.topic("room").endStreams(of: here.principal("ada"))
      let secret: TopicCursor = try await here.topic("room").publish(Array("secret".utf8))
      try await ada.task.value
      try await bob.shows("data: secret")
      #expect(ada.text.ranges(of: "data: ").count == 1 && !ada.text.contains("gap"))
      #expect(bob.text.ranges(of: "data: ").count == 2)
      let items: [Topic.Item] = try await room.events(after: start).prefix(2).reduce([]) {
        $0 + [$1]
      }
      #expect(items.last == .event(Array("secret".utf8), secret))
      // She is let in again.
      let again: Page = try await open("ada", [room, inbox], ["last-event-id": ada.lastID])
      try await again.shows("data: secret")
      #expect(try await StreamCursor(again.lastID) == here.cursor(of: [inbox, room]))
      for page in [bob, again] { page.task.cancel() }
      let many: [Topic] = (0..<17).map { here.topic("\($0)") }
      #expect(HTTPResponse.events(of: many, resuming: HTTPRequest(.get, "/")).status == .badRequest)
    }
  }

  @Test("A stream whose beginning may hide the end of its user's streams has to return")
  func removedMeanwhile() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let sessions: Sessions = nodes[0].node.sessions
      let room: Topic = sessions.topic("room", history: .init(events: 2), durability: .durable)
      let ada: Principal = try await sessions.principal("ada")
      let login: Session = try await sessions.create(
        principal: ada, options: SessionOptions(durability: .durable))
      func open(after cursor: String = "", from start: TopicStart = .latest) async throws -> Page {
        let request = HTTPRequest(.get, "/?after=\(cursor)")
        let page = Page(.events(of: [room], resuming: request, from: start, while: login))
        try await page.shows("id: ")
        return page
      }
      // The program has checked her rights by now.
      let before: TopicCursor = try await room.cursor
      try await room.endStreams(of: ada)
      let behind: TopicCursor = try await room.cursor
      let guessed = TopicCursor(epoch: behind.epoch, number: behind.number)
      let early: [Page] = try await [open(), open(after: "\(guessed)")]
      for text in ["one", "two"] { try await room.publish(Array(text.utf8)) }
      // The history has dropped the call.
      let late: [Page] = try await [open(from: .oldest), open(after: "\(before)")]
      try await room.publish(Array("secret".utf8))
      for page in early + late { try await page.task.value }
      for page in early {
        #expect(page.text == "retry: 100\nid: \(behind)\nevent: cursor\ndata:\n\n")
      }
      for page in late { #expect(!page.text.contains("secret")) }
      // She is let in again.
      let latest: Page = try await open()
      try await latest.task.value
      let again: Page = try await open(after: latest.lastID)
      try await room.publish(Array("welcome".utf8))
      try await again.shows("data: welcome")
      again.task.cancel()
    }
  }

  @Test("A stream that lacks a cursor gets its first ID with an event, and resumes from there")
  func firstCursor() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let topics: [Topic] = ["room", "inbox"].map {
        nodes[0].node.sessions.topic($0, durability: .durable)
      }
      let room: TopicCursor = try await topics[0].publish(Array("before".utf8))
      let both: String = "\(room).\(try await topics[1].cursor)"
      func open(_ target: String, _ fields: HTTPFields = [:]) async throws -> Page {
        let page = Page(.events(of: topics, resuming: HTTPRequest(.get, target, fields: fields)))
        try await page.shows("id: ")
        return page
      }
      let event: String = "event: cursor\ndata:\n\n"
      for (target, end) in [("/", event), ("/?after=\(room)", event), ("/?after=\(both)", "\n")] {
        let page: Page = try await open(target)
        #expect(page.text.hasSuffix("id: \(both)\n\(end)"))
        page.task.cancel()
      }
      try await topics[0].publish(Array("missed".utf8))
      let resumed: Page = try await open("/", ["Last-Event-ID": both])
      try await resumed.shows("data: missed\n\n")
      #expect(!resumed.text.contains("event: "))
      resumed.task.cancel()
    }
  }

  @Test("A stream of two topics resumes at another node, and ends with its login")
  func stream() async throws {
    try await withVoters { nodes, _ in
      let sessions: Sessions = nodes[0].node.sessions
      let login: Session = try await sessions.create()
      func open(at node: Int, _ target: String = "/", _ fields: HTTPFields = [:]) -> Page {
        let there: Sessions = nodes[node].node.sessions
        let request = HTTPRequest(.get, target, fields: fields)
        let topics: [Topic] = [there.topic("a"), there.topic("b")]
        return Page(.events(of: topics, resuming: request, while: there.session(login.id)))
      }
      try await sessions.topic("a").publish(Array("old".utf8))
      let new: Page = open(at: 0)
      try await new.task.value
      let first: Page = open(at: 0, "/", ["last-event-id": new.lastID])
      try await first.shows("id: ")
      try await sessions.topic("a").publish(Array("x\r\ny\rid: z".utf8))
      try await first.shows("data: x\ndata: y\ndata: id: z\n\n")
      let id: String = first.lastID
      try await sessions.topic("b").publish(Array("missed".utf8))
      let resumed: [Page] = [
        open(at: 1, "/?after=wrong", ["last-event-id": id]), open(at: 2, "/?x=1&after=\(id)"),
      ]
      let lost: Page = open(at: 1, "/?after=wrong")
      try await lost.shows("event: gap\ndata: a\ndata: b\n\n")
      for page in resumed { try await page.shows("data: missed\n\n") }
      try await login.close()
      for page in resumed + [first, lost] { try await page.task.value }
      #expect(!(new.text + first.text).contains("old"))
      for page in resumed { #expect(page.text.ranges(of: "data: ").count == 1) }
      await #expect(throws: HTTPError.self) { try await open(at: 2).task.value }
    }
  }
}
