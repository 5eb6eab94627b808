import Aloft
import Dispatch
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// Any thread or task may write to a connection and close it, and its calls keep their order.
@Suite(.serialized)
struct ForeignWriteTests {
  /// Calls a closure for each request.
  final class Handler: ConnectionHandler {
    private let answer: @Sendable (Connection) -> Void

    init(_ answer: @escaping @Sendable (Connection) -> Void) { self.answer = answer }

    func received(_ connection: Connection, _ bytes: RawSpan) { answer(connection) }
    func writable(_ connection: Connection) {}
    func draining(_ connection: Connection) { connection.close() }
  }

  /// An actor without a loop's executor.
  actor Writer {
    func write(_ text: String, to connection: Connection) { connection.write(text) }
  }

  private static let anyPort: SocketAddress = .init("127.0.0.1", 0)

  /// Returns the bytes that a client gets for one request, and the error that ends them.
  private func ask(_ listener: Listener, _ profile: SocketProfile) throws -> (String, Int32) {
    let client = try PlainClient(listener.address, profile: profile)
    defer { client.close() }
    #expect(client.send("?"))
    let (bytes, code) = client.receiveToEnd()
    return (String(decoding: bytes, as: UTF8.self), code)
  }

  private static func lines(_ numbers: Range<Int>) -> String { numbers.map { "\($0)\n" }.joined() }

  @Test("A handler answers from a task", arguments: SocketProfile.allCases)
  func answerFromTask(profile: SocketProfile) async throws {
    let body = String(repeating: "x", count: 3 << 20)
    let handler = Handler { connection in
      connection.pauseReading()
      Task {
        #expect(connection.write("head") == .accepted)
        connection.write(body)
        connection.resumeReading()
        connection.finishWriting()
      }
    }
    try await Runtime.with { runtime in
      let listener: Listener = try await runtime.listen(on: Self.anyPort, handler: handler)
      let (answer, code) = try ask(listener, profile)
      #expect(code == 0 && answer.utf8.count == 4 + body.utf8.count && answer.hasPrefix("headx"))
    }
  }

  @Test("A task's writes keep their order wherever it runs", arguments: [1, 2, 3] as [UInt64])
  func orderOfTask(seed: UInt64) async throws {
    let count: Int = testSize(3_000, short: 1_000, long: 50_000)
    try await Runtime.with(.init(eventLoops: 3)) { runtime in
      let (writer, loops) = (Writer(), runtime.eventLoops)
      let listener: Listener = try await runtime.listen(on: Self.anyPort) { client in
        var random = SeededRandom(seed: seed)
        let connection: Connection = client.connection
        for number in 0..<count {
          let line: String = "\(number)\n"
          switch random.below(6) {
          case 0: connection.write(line)
          case 1: connection.post(line)
          case 2: try await client.write(line)
          case 3: await writer.write(line, to: connection)
          default:
            let executors: [any TaskExecutor] = loops.map(\.executor) + [globalConcurrentExecutor]
            await withTaskExecutorPreference(executors[random.below(executors.count)]) {
              _ = connection.write(Message(copying: line))
            }
          }
        }
        await writer.write("end", to: connection)
      }
      let (answer, code) = try ask(listener, .ethernet)
      let isInOrder: Bool = answer == Self.lines(0..<count) + "end"
      #expect(code == 0 && isInOrder, "seed \(seed)")
    }
  }

  @Test("A thread's writes, posts and closures keep their order")
  func orderOfThread() async throws {
    let handler = Handler { connection in
      guard let loop: EventLoop = EventLoop.current else { return }
      DispatchQueue.global().async {
        for number in 0..<3_000 {
          let line: String = "\(number)\n"
          switch number % 3 {
          case 0: connection.write(line)
          case 1: connection.post(line)
          default: try? loop.execute { connection.write(line) }
          }
        }
        connection.close()
      }
    }
    try await Runtime.with { runtime in
      let listener: Listener = try await runtime.listen(on: Self.anyPort, handler: handler)
      let (answer, code) = try ask(listener, .ethernet)
      let isInOrder: Bool = answer == Self.lines(0..<3_000)
      #expect(code == 0 && isInOrder)
    }
  }

  @Test("A close on the loop doesn't discard what another task has written before")
  func closeAfterOtherTask() async throws {
    let handler = Handler { connection in
      let written = DispatchSemaphore(value: 0)
      Task.detached {
        connection.write("answer")
        written.signal()
      }
      // The loop doesn't look at its inbox meanwhile.
      #expect(written.wait(timeout: .now() + 60) == .success)
      connection.close()
    }
    try await Runtime.with { runtime in
      let listener: Listener = try await runtime.listen(on: Self.anyPort, handler: handler)
      let client = try PlainClient(listener.address)
      defer { client.close() }
      #expect(client.send("?"))
      let answer: String = try await runtime.eventLoops[0].runBlocking { client.receiveAll() }
      #expect(answer == "answer")
    }
  }

  @Test("A posted write without room resets the connection", arguments: SocketProfile.allCases)
  func fullQueue(profile: SocketProfile) async throws {
    let log: Guarded<[String]> = .init([])
    let part: [UInt8] = .init(repeating: 120, count: 1 << 20)
    let handler = Handler { connection in
      Task {
        for _ in 0..<48 { connection.write(part) }
        connection.close()
      }
    }
    try await Runtime.with { runtime in
      runtime.logLimits { line in log.with { $0.append(line) } }
      let listener: Listener = try await runtime.listen(on: Self.anyPort, handler: handler)
      let client = try PlainClient(listener.address, profile: profile)
      defer { client.close() }
      #expect(client.send("?"))
      try await until("a line") { log.with { !$0.isEmpty } }
      #expect(client.receiveToEnd().1 == ECONNRESET)
      #expect(log.with { $0[0].hasPrefix("the limit writeQueueMax was reached") })
    }
  }

  @Test("Calls on a connection whose runtime has ended do nothing")
  func afterTheEnd() async throws {
    let connection: Connection = try await Runtime.with { runtime in
      let handler = Handler { _ in }
      let listener: Listener = try await runtime.listen(on: Self.anyPort, handler: handler)
      return try await runtime.connect(to: listener.address).connection
    }
    #expect(connection.write("late") == .closed)
    #expect(connection.writeFrame(Message(copying: "late")) == .closed)
    connection.close()
  }
}
