import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

/// Requests run in the tasks of earlier ones, and can't tell.
@Suite(.timeLimit(.minutes(2)))
struct SharedTaskStories {
  @TaskLocal private static var user: String = "nobody"

  private static var taskState: String { "\(user) \(Task.isCancelled ? "cancelled" : "running");" }

  @Test("Pipelined requests keep their order, and inherit no cancellation or task-local value")
  func pipeline() async throws {
    // Only compared. Each keeps its task's memory, so no new task can have the same address.
    nonisolated(unsafe) var tasks: Set<UnsafeCurrentTask?> = []
    let server = HTTPServer { request in
      withUnsafeCurrentTask { _ = tasks.insert($0) }
      let found: String = Self.taskState
      if request.query == "0" { withUnsafeCurrentTask { $0?.cancel() } }
      if request.query == "1" { await Self.$user.withValue("ann") { await Task.yield() } }
      if request.query == "2" { throw HTTPError(.notFound, "\(request.path) \(found)") }
      return .text("\(request.path) \(found)")
    }
    try await Place.serving(server) { place in
      let client = try await Client(place)
      try await client.send((0..<50).map { "GET /\($0)?\($0 % 5) HTTP/1.1|Host: x||" }.joined())
      for number in 0..<50 {
        _ = try await client.receive("||")
        #expect(try await client.receive(";").hasSuffix("/\(number) nobody running;"))
      }
    }
    #expect(tasks.count < 50)
  }

  @Test("The end of a connection doesn't cancel the task that its handler has left")
  func lateEnd() async throws {
    let server = HTTPServer { request in
      guard request.path == "/socket" else { return .text(Self.taskState) }
      // The upgrade fails, so the exchange is still open when the connection's end is reported.
      request.connection.reset()
      return .webSocket { _ in }
    }
    let upgrade: String = """
      GET /socket HTTP/1.1|Host: x|Connection: Upgrade|Upgrade: websocket|\
      Sec-WebSocket-Version: 13|Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==||
      """
    try await Place.serving(server) { place in
      #expect(try await Client.ask(upgrade, place).isEmpty)
      let next: String = try await Client.ask("GET / HTTP/1.1|Host: x|Connection: close||", place)
      #expect(next.hasSuffix("nobody running;"))
    }
  }

  @Test("A task is used again, and ends when idle or with its loop", arguments: [false, true])
  func life(endsLoop: Bool) async throws {
    let pool = TaskPool()
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      let order = Guarded<[Int]>([])
      var tasks: Set<Task<Void, Never>> = []
      for number in stride(from: 0, to: 90, by: 3) {
        let task: Task<Void, Never> = try await loop.run {
          let task: Task<Void, Never> = pool.start(on: loop) {
            order.with { $0.append(number + 1) }
          }
          order.with { $0.append(number) }
          try loop.execute { order.with { $0.append(number + 2) } }
          return task
        }
        tasks.insert(task)
      }
      #expect(tasks.count < 30)
      if endsLoop { await runtime.shutdown(within: .seconds(60)) }
      for task in tasks { await task.value }
      #expect(order.now == Array(0..<90))
    }
  }
}
