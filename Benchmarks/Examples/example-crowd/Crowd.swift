import Aloft

/// 500 tasks share 10 connections, and a third of the tasks are cancelled at any point of their
/// work. All others get the right answers, and no connection stays lent.
@main
struct Crowd: AsyncProgram {
  static let tasks = 500

  static func run() async throws {
    let runtime = try Runtime(.init(eventLoops: 2))
    var options = ConnectionOptions()
    options.framing = .lengthPrefixed(max: 1_024)
    let listener = try await runtime.listen(on: .init("127.0.0.1", 0), options: options) {
      connection in
      for try await question in connection.messages {
        try await Task.sleep(for: .milliseconds(1))
        try await connection.write(question)
      }
    }
    let pool = try Pool(runtime, size: 10) { [options] in
      try await runtime.connect(to: listener.address, options: options)
    } close: { connection in
      await connection.close()
    }

    let crowd = (0..<tasks).map { number in
      Task { try await pool.withLease { try await $0.ask("question \(number)") } }
    }
    // At this moment some wait for a connection, some for an answer, and some have finished.
    for number in stride(from: 0, to: tasks, by: 3) {
      if number % 30 == 0 { try await Task.sleep(for: .milliseconds(1)) }
      crowd[number].cancel()
    }
    var (answered, cancelled, wrong) = (0, 0, 0)
    for (number, task) in crowd.enumerated() {
      do {
        if try await task.value == "question \(number)" { answered += 1 } else { wrong += 1 }
      } catch is CancellationError {
        cancelled += 1
      }
    }
    print("answered \(answered) cancelled \(cancelled) wrong \(wrong)")
    let statistics = try await pool.statistics
    print("lent \(statistics.inUse) waiting \(statistics.waiting)")
    await pool.drain(within: .seconds(5))
    await runtime.shutdown(within: .seconds(5))
    print("left \(runtime.statistics.open)")
  }
}

extension AsyncConnection {
  struct NoAnswer: Error {}

  /// Sends one request and returns its answer.
  func ask(_ question: String) async throws -> String {
    try await write(question)
    for try await answer in messages { return String(decoding: answer, as: UTF8.self) }
    throw NoAnswer()
  }
}
