import Aloft
import Glibc
import InstructionMarks

/// What the `async` API costs, for `script/measure instructions`.
///
///     async-probe OPERATION...   runs each 2,000 times, and has callgrind dump that as one part
///     async-probe memory         prints the bytes that waits keep, and the page faults of messages
///     async-probe upstream       prints what requests over a pool's connections cost on two loops
@main
struct AsyncProbe {
  /// Not asynchronous: Valgrind 3.19 crashes where the main thread is given to Dispatch.
  static func main() {
    Task.detached {
      do {
        for word in CommandLine.arguments.dropFirst() { try await run(word) }
      } catch {
        fatalError("\(error)")
      }
      exit(0)
    }
    while true { pause() }
  }

  private static func run(_ word: String) async throws {
    if word == "memory" { return try await MemoryCosts.printAll() }
    if word == "upstream" { return try await UpstreamCosts.printAll() }
    guard let operation = Operation(rawValue: word) else {
      print("usage: async-probe memory | upstream | \(Operation.allCases.map(\.rawValue))")
      exit(64)
    }
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    let work: Operation.Work = try await operation.prepare(runtime)
    let executor: (any TaskExecutor)? = operation.isOnLoop ? runtime.eventLoops[0].executor : nil
    try await Task.detached(executorPreference: executor) {
      try await work(400)
      instruction_marks_begin_part()
      try await work(2_000)
      instruction_marks_end_part(word)
    }.value
    await runtime.shutdown(within: .zero)
  }
}
