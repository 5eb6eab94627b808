import Aloft
import AloftHTTP
import AloftNode
import AloftNodeHTTP

private func first(_ count: Int, of events: Topic.Events) async throws -> [String] {
  var found: [String] = []
  for try await item in events.prefix(count) {
    switch item {
    case .event(let data, let cursor):
      found.append("\(cursor.number) \(String(decoding: data, as: UTF8.self))")
    case .gap(let cursor): found.append("\(cursor.number) gap")
    }
  }
  return found
}

func topics(_ sessions: Sessions, in runtime: Runtime) async throws {
  let history = Topic.History(events: 2, bytes: 1_024)
  check(Topic.History().events == 4_096 && history.bytes == 1_024, "histories")
  let room: Topic = sessions.topic("room", history: history, durability: .durable, idleTimeout: nil)
  let start: Topic.Cursor = try await room.cursor
  let one: Topic.Cursor = try await room.publish(bytes("a"), key: "a")
  check(try await room.publish(bytes("again"), key: "a") == one, "a repeated event")
  let last: Topic.Cursor = try await room.publish(contentsOf: [bytes("b"), bytes("c")])
  check(room.name == "room" && last == TopicCursor(epoch: start.epoch, number: 3), "cursors")
  check(TopicCursor(last.description) == last, "a cursor as text")
  check(try await first(2, of: room.events(after: one)) == ["2 b", "3 c"], "behind a cursor")
  check(try await first(2, of: room.events(after: start)) == ["1 gap", "2 b"], "a gap")
  check(try await first(1, of: room.events(from: TopicStart.oldest)) == ["2 b"], "the oldest")

  let login: Session = try await sessions.create(options: loginOptions())
  let http = HTTPServer { .events(of: [room], resuming: $0, from: .oldest, while: login) }
  let listener = try await runtime.listen(on: SocketAddress("127.0.0.1", 0), handler: http)
  let request: String = "GET / HTTP/1.1\r\nHost: localhost\r\nLast-Event-ID: \(one)\r\n\r\n"
  let stream: String = try await exchange(request, with: listener, in: runtime, until: "data: c")
  check(stream.contains("data: b") && stream.contains("data: c"), "a browser's stream: \(stream)")
}
