import Aloft

/// Jobs for an upstream that disappears and returns. Each job is done in the end: one that fails
/// returns to the queue, and the pool reconnects to the upstream by itself.
@main
struct Jobs: AsyncProgram {
  static let count = 400

  static func run() async throws {
    let runtime = try Runtime(.init(eventLoops: 2))
    var upstream = try await Upstream(at: SocketAddress("127.0.0.1", 0))
    let address = upstream.listener.address
    var options = PoolOptions(size: 4)
    options.pause = .milliseconds(20)
    options.pauseMax = .milliseconds(200)
    let pool = try Pool(runtime, options) {
      try await runtime.connect(to: address, options: Upstream.options)
    } close: { connection in
      await connection.close()
    }

    let jobs = try Queue(.init(capacity: count))
    for number in 1...count { try await jobs.push("\(number)") }
    let (answers, told) = AsyncStream.makeStream(of: String.self)
    let workers = Task {
      try await withThrowingTaskGroup(of: Int.self) { tasks in
        for _ in 0..<8 { tasks.addTask { try await work(on: jobs, pool) { told.yield($0) } } }
        var failures = 0
        for try await count in tasks { failures += count }
        return failures
      }
    }

    var done: Set<String> = []
    for await answer in answers {
      done.insert(answer)
      if done.count == count { break }
      if done.count % 150 == 0 {
        // As if its process were killed, and restarted by a supervisor.
        await upstream.end()
        try await Task.sleep(for: .milliseconds(300))
        upstream = try await Upstream(at: address)
      }
    }
    jobs.close()
    print("done \(done.count) of \(count), in vain \(try await workers.value)")
    await pool.drain(within: .seconds(5))
    await upstream.end()
    await runtime.shutdown(within: .seconds(5))
    print("left \(runtime.statistics.open)")
  }

  /// Does jobs until the queue is closed. Returns the number of failed attempts.
  static func work(
    on jobs: Queue, _ pool: Pool<AsyncConnection>, _ tell: (String) -> Void
  ) async throws -> Int {
    var failures = 0
    for try await job in jobs.messages {
      do {
        tell(try await pool.withLease { try await $0.ask(job) })
      } catch {
        failures += 1
        try await jobs.push(job)
        try await Task.sleep(for: .milliseconds(10))
      }
    }
    return failures
  }
}

/// The upstream. It has a runtime of its own, because in production it runs elsewhere.
struct Upstream {
  let runtime: Runtime
  let listener: Listener

  static var options: ConnectionOptions {
    var options = ConnectionOptions()
    options.framing = .lengthPrefixed(max: 1_024)
    return options
  }

  init(at address: SocketAddress) async throws {
    runtime = try Runtime()
    listener = try await runtime.listen(on: address, options: Self.options) { connection in
      for try await job in connection.messages {
        try await Task.sleep(for: .milliseconds(1))
        try await connection.write(job)
      }
    }
  }

  func end() async { await runtime.shutdown(within: .zero) }
}

extension AsyncConnection {
  struct NoAnswer: Error {}

  /// Sends one request and returns its answer.
  func ask(_ question: [UInt8]) async throws -> String {
    try await write(question)
    for try await answer in messages { return String(decoding: answer, as: UTF8.self) }
    throw NoAnswer()
  }
}
