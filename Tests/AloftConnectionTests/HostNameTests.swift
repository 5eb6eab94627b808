import Aloft
import Glibc
import Synchronization
import TestSupport
import Testing

import class AloftEngine.ConnectingHandler
import class AloftEngine.HostNames

/// Connections to hosts by name. The name server is the test's own, and so are all addresses.
@Suite(.timeLimit(.minutes(1))) struct HostNameTests {
  private final class Listening: ConnectionHandler {
    func received(_ connection: Connection, _ bytes: RawSpan) { connection.write(bytes) }
  }

  /// A name server that knows each host by these addresses.
  private func knowing(_ hosts: String...) -> HostNames {
    HostNames { _ in .found(hosts.map { SocketAddress($0, 0) }) }
  }

  private func connect(
    _ runtime: Runtime, _ port: UInt16?, _ hosts: HostNames, limit: Duration = .seconds(10)
  ) async throws -> SocketAddress? {
    var options = ConnectionOptions()
    options.connectTimeout = limit
    let handler = HandlerAdapter(Listening(), settings: try options.validated())
    let loop = runtime.nextEventLoop()
    let connection = try await runtime.connect(
      to: .init("server.test", port ?? 0), from: nil, on: loop, then: handler, nil, hosts: hosts)
    return try await loop.run {
      defer { connection.close() }
      return connection.remoteAddress
    }
  }

  /// An address that answers nothing: its queue is full, and nobody accepts.
  private final class Silent {
    private var sockets: [Int32] = []

    init(_ host: String, _ port: UInt16) throws {
      var address = sockaddr_in()
      address.sin_family = sa_family_t(AF_INET)
      address.sin_port = port.bigEndian
      try #require(inet_pton(AF_INET, host, &address.sin_addr) == 1)
      let size = socklen_t(MemoryLayout<sockaddr_in>.size)
      let kind = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
      for place in 0..<4 {
        let one = socket(AF_INET, kind, 0)
        sockets.append(one)
        let status = withUnsafePointer(to: &address) {
          $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
            place == 0 ? bind(one, $0, size) : Glibc.connect(one, $0, size)
          }
        }
        if place == 0 { try #require(status == 0 && listen(one, 0) == 0) }
      }
    }

    deinit { for one in sockets { close(one) } }
  }

  @Test("Addresses that refuse or say nothing don't keep from the one that answers")
  func fallback() async throws {
    try await Runtime.with { runtime in
      let listener = try await runtime.listen(on: .init("127.0.0.1", 0), handler: Listening())
      let port = try #require(listener.address.port)
      let silent = try Silent("127.0.0.2", port)
      for hosts in [["127.0.0.1"], ["127.0.0.3", "127.0.0.1"], ["127.0.0.2", "::1", "127.0.0.1"]] {
        let names = HostNames { _ in .found(hosts.map { SocketAddress($0, 0) }) }
        #expect(try await connect(runtime, port, names) == listener.address, "\(hosts)")
      }
      withExtendedLifetime(silent) {}
      // As /etc/hosts has it, on every machine.
      let local = try await runtime.connect(to: .init("localhost", port))
      await local.close()
    }
  }

  @Test("A host that comes back elsewhere is found there")
  func moved() async throws {
    try await Runtime.with { runtime in
      let place = Mutex("127.0.0.1")
      let names = HostNames { _ in .found([SocketAddress(place.withLock { $0 }, 0)]) }
      let first = try await runtime.listen(on: .init("127.0.0.1", 0), handler: Listening())
      let port = try #require(first.address.port)
      #expect(try await connect(runtime, port, names)?.host == "127.0.0.1")
      await first.close()
      _ = try await runtime.listen(on: .init("127.0.0.4", port), handler: Listening())
      place.withLock { $0 = "127.0.0.4" }
      #expect(try await connect(runtime, port, names)?.host == "127.0.0.4")
    }
  }

  @Test("An error names each address that was tried, or says why there is none")
  func errors() async throws {
    try await Runtime.with { runtime in
      let listener = try await runtime.listen(on: .init("127.0.0.1", 0), handler: Listening())
      let port = listener.address.port
      let refused = await #expect(throws: AloftError.self) {
        try await connect(runtime, port, knowing("127.0.0.5", "127.0.0.6"))
      }
      #expect(refused?.errno == ECONNREFUSED)
      for host in ["server.test", "127.0.0.5", "127.0.0.6"] {
        #expect(refused?.message.contains(host) == true)
      }
      let unknown = await #expect(throws: AloftError.self) {
        try await connect(runtime, port, HostNames { _ in .failed("nobody knows it") })
      }
      #expect(unknown?.code == .invalidAddress)
      #expect(unknown?.message.contains("nobody knows it") == true)
    }
  }

  @Test("Nobody waits for a slow name server longer than for a connection")
  func slowServer() async throws {
    let (isOver, isAsked) = (Guarded(false), Guarded(false))
    defer { isOver.with { $0 = true } }
    let names = HostNames { _ in
      isAsked.with { $0 = true }
      while !isOver.now { usleep(1_000) }
      return .failed("too late")
    }
    let runtime = try Runtime()
    let late = await #expect(throws: AloftError.self) {
      try await connect(runtime, 1, names, limit: .milliseconds(50))
    }
    #expect(late?.message.contains("name took longer than 50 ms") == true)
    let cancelled = Task { try await connect(runtime, 1, names) }
    cancelled.cancel()
    await #expect(throws: CancellationError.self) { try await cancelled.value }
    let waiting = Task { try await connect(runtime, 1, names, limit: .seconds(3_600)) }
    #expect(eventually { isAsked.now })
    await runtime.shutdown(within: .zero)
    await #expect(throws: AloftError.self) { try await waiting.value }
  }

  @Test("A listener has a host's name, and what can't be an address is refused with the reason")
  func listening() async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let listener = try await runtime.listen(on: .init("localhost", 0), handler: Listening())
      #expect(!listener.address.isName)
      #expect(listener.address.port != 0)
      await (try await runtime.connect(to: listener.address)).close()
      for (host, reason) in [
        ("b\u{FC}cher.example", "xn--"), ("10.1", "four numbers"), ("::g", "IPv6"), ("*", "ASCII"),
      ] {
        let connecting = await #expect(throws: AloftError.self) {
          try await runtime.connect(to: .init(host, 1))
        }
        let listening = await #expect(throws: AloftError.self) {
          try await runtime.listen(on: .init(host, 0), handler: Listening())
        }
        for error in [connecting, listening] {
          #expect(error?.code == .invalidAddress)
          #expect(error?.message.contains(reason) == true, "\(host): \(error?.message ?? "")")
        }
      }
      let from = await #expect(throws: AloftError.self) {
        try await runtime.connect(to: listener.address, from: .init("localhost", 0))
      }
      #expect(from?.message.contains("not localhost") == true)
    }
  }

  @Test("The families of addresses take turns, beginning with the system's choice")
  func turns() {
    func order(_ hosts: String...) -> [String] {
      ConnectingHandler.byTurns(hosts.map { SocketAddress($0, 1) }).map(\.host)
    }
    #expect(order("::1", "::2", "::3", "1.1.1.1") == ["::1", "1.1.1.1", "::2", "::3"])
    #expect(order("1.1.1.1", "1.1.1.2", "::1") == ["1.1.1.1", "::1", "1.1.1.2"])
    #expect(order() == [])
  }
}
