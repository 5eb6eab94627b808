import Aloft
import Glibc
import RuntimeSupport
import TestSupport
import Testing

import class AloftEngine.HostNames
import class AloftUV.Listeners

/// Look-ups that are slow or fail. The name server is the test's own, and knows no address.
@Suite(.timeLimit(.minutes(1))) struct LookUpTests {
  private final class Deaf: ConnectionHandler {
    func received(_ connection: Connection, _ bytes: RawSpan) {}
  }

  private func failure(
    _ runtime: Runtime, _ host: String, _ hosts: HostNames, limit: Duration = .seconds(30)
  ) async throws -> AloftError? {
    var options = ConnectionOptions()
    options.connectTimeout = limit
    let handler = HandlerAdapter(Deaf(), settings: try options.validated())
    do {
      _ = try await runtime.connect(
        to: .init(host, 1), from: nil, on: runtime.nextEventLoop(), then: handler, nil, hosts: hosts
      )
      return nil
    } catch {
      return error as? AloftError
    }
  }

  @Test("A name doesn't wait for slow ones")
  func slowNames() async throws {
    let isOver = Guarded(false)
    defer { isOver.with { $0 = true } }
    let hosts = HostNames { host in
      while host != "quick", !isOver.now { usleep(1_000) }
      return .failed(.init("try again", isTemporary: true))
    }
    try await Runtime.with { runtime in
      for index in 0..<12 {
        let late = try await failure(runtime, "slow\(index)", hosts, limit: .milliseconds(5))
        #expect(late?.errno == ETIMEDOUT && late?.message.contains("look-up") == true)
      }
      let quick = try await failure(runtime, "quick", hosts)
      #expect(quick?.code == .system && quick?.errno == EAGAIN)
    }
  }

  @Test(
    "To listen, a failed look-up is worth another try, and an unknown name isn't",
    arguments: [true, false])
  func listening(isTemporary: Bool) {
    let error: AloftError? = #expect(throws: AloftError.self) {
      try Listeners.literal(
        .init("server.test", 1), .failed(.init("why", isTemporary: isTemporary)))
    }
    #expect(error?.code == (isTemporary ? .system : .invalidAddress))
    #expect(error?.errno == (isTemporary ? EAGAIN : EINVAL))
  }

  @Test("A name that nobody waits for any more isn't looked up")
  func abandoned() async throws {
    let (asked, threads) = (Guarded<[String]>([]), Guarded<[@Sendable () -> Void]>([]))
    defer { threads.with { $0 = [] } }  // They refer to `hosts`, which refers to them.
    let hosts = HostNames(threadsMax: 1) { body in
      threads.with { $0.append(body) }
      return 0
    } lookUp: { host in
      asked.with { $0.append(host) }
      return .failed("nobody knows it")
    }
    try await Runtime.with { runtime in
      _ = try await failure(runtime, "abandoned", hosts, limit: .milliseconds(5))
      for body in threads.now { body() }
      #expect(threads.now.count == 1 && asked.now.isEmpty)
    }
  }

  @Test("Without a thread the request fails, and the loop looks nothing up")
  func withoutThread() async throws {
    let hosts = HostNames(threadsMax: 1, start: { _ in EAGAIN }, lookUp: { _ in .failed("asked") })
    try await Runtime.with { runtime in
      for _ in 0..<2 {
        let error = try await failure(runtime, "server.test", hosts)
        #expect(error?.errno == EAGAIN && error?.message.contains("no thread") == true)
      }
    }
  }
}
