import Aloft
import AloftRuntimeService
import Logging
import ServiceLifecycle
import Testing

/// A listener as the last service of a group.
@Suite(.timeLimit(.minutes(2)))
struct ListenerServiceTests {
  /// Answers queries for as long as its service runs.
  private actor Database: Service {
    private(set) var hasStarted: Bool = false
    private var hasStopped: Bool = false

    func run() async {
      hasStarted = true
      try? await gracefulShutdown()
      hasStopped = true
    }

    func query() -> String { hasStopped ? "stopped" : "42" }
  }

  @Test("The services before it outlive its requests, unless cancelled", arguments: [false, true])
  func order(isCancelled: Bool) async throws {
    let (runtime, database): (Runtime, Database) = (try Runtime(), Database())
    let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0)) { client in
      try await client.write("arrived ")
      while !client.isDraining { try await Task.sleep(for: .milliseconds(1)) }
      try await Task.sleep(for: isCancelled ? .seconds(3_600) : .milliseconds(200))
      try await client.write(database.query())
    }
    let group = ServiceGroup(
      services: [
        RuntimeService(runtime), database, ListenerService(listener, drain: .seconds(3_600)),
      ], logger: Logger(label: "aloft") { _ in SwiftLogNoOpLogHandler() })
    let running = Task { try await group.run() }
    while await !database.hasStarted { try await Task.sleep(for: .milliseconds(1)) }
    var heard: String = ""
    try await Runtime.with { clients in
      do {
        for try await bytes in try await clients.connect(to: listener.address).messages {
          heard += String(decoding: bytes, as: UTF8.self)
          if isCancelled { running.cancel() } else { await group.triggerGracefulShutdown() }
        }
      } catch {
        heard += "reset"
      }
    }
    _ = await running.result
    #expect(heard == (isCancelled ? "arrived reset" : "arrived 42"))
  }
}
