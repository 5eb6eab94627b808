import Aloft
import AloftTLS
import Foundation
import TestSupport
import Testing

/// Sessions that clients resume, while the keys of their tickets change.
@Suite(.serialized, .timeLimit(.minutes(2))) struct TicketStories {
  /// A client that connects to each port that it is told, with the session of the time before.
  private struct Returning {
    private static let script = """
      import socket, ssl, sys
      context = ssl.create_default_context(cafile=sys.argv[1])
      context.maximum_version = ssl.TLSVersion[sys.argv[2]]
      if len(sys.argv) > 3: context.load_cert_chain(sys.argv[3], sys.argv[4])
      session = None
      for port in sys.stdin:
        raw = socket.create_connection(("127.0.0.1", int(port)))
        with context.wrap_socket(raw, server_hostname="site.test", session=session) as client:
          client.sendall(b"x")
          assert client.recv(1) == b"x"
          print("it was resumed" if client.session_reused else "it was new", flush=True)
          session = client.session
          client.unwrap()
      """
    private let client: Dialogue

    init(_ version: String, as name: String? = nil) throws {
      let ca = Certificates.authority.path("ca.pem")
      let files = (name.map { ["\($0).pem", "\($0).key"] } ?? []).map(Certificates.authority.path)
      client = try Dialogue(["python3", "-c", Self.script, ca, version] + files)
    }

    func isResumed(_ address: SocketAddress) throws -> Bool {
      client.say("\(try #require(address.port))\n")
      return try #require(client.hears(/it was (new|resumed)\n/)).1 == "resumed"
    }
  }

  @Test("The former key still opens tickets, and an older one doesn't", arguments: [2, 3])
  func renewal(version: Int) async throws {
    let time = Guarded(1_700_000_000)
    let options = try Certificates.server {
      $0.ticketLifetime = .seconds(600)
      $0.clock = { time.now }
    }
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let address = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: options, serve: echo
      ).address
      let client = try Returning("TLSv1_\(version)")
      #expect(try !client.isResumed(address))
      #expect(try client.isResumed(address))
      // Each time the ticket is replaced by one with the new key.
      for _ in 0..<3 {
        time.with { $0 += 600 }
        #expect(try client.isResumed(address))
      }
      time.with { $0 += 1_200 }
      #expect(try !client.isResumed(address))
      #expect(try client.isResumed(address))
    }
  }

  @Test("Servers with one secret resume each other's sessions, others don't")
  func shared() async throws {
    let secret = Array(0..<32 as Range<UInt8>)
    let time = 1_700_000_000
    func options(_ secret: [UInt8]?, _ time: Int) throws -> ConnectionOptions {
      try Certificates.server {
        $0.ticketSecret = secret
        $0.clock = { time }
      }
    }
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      var addresses: [SocketAddress] = []
      // The clock of the second one is ahead by a period.
      for options in [
        try options(secret, time), try options(secret, time + 7_200), try options(nil, time),
        try options(secret.reversed(), time),
      ] {
        let listener = try await runtime.listen(
          on: .init("127.0.0.1", 0), options: options, serve: echo)
        addresses.append(listener.address)
      }
      let client = try Returning("TLSv1_3")
      let resumed = try [0, 1, 0, 1, 2, 2, 0, 3].map { try client.isResumed(addresses[$0]) }
      #expect(resumed == [false, true, true, true, false, true, false, false])
    }
  }

  @Test("A session is resumed only where the same is demanded of clients", arguments: [2, 3])
  func demands(version: Int) async throws {
    let trusted = try Certificates.trusted
    let wider = try TLSAuthorities(
      pem: ["ca.pem", "other.pem"].flatMap {
        try Data(contentsOf: URL(fileURLWithPath: Certificates.authority.path($0)))
      })
    let demands: [(TLSAuthorities?, isOptional: Bool)] = [
      (nil, false), (trusted, true), (trusted, false), (trusted, false), (wider, false),
    ]
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let client = try Returning("TLSv1_\(version)", as: "alice")
      var resumed: [Bool] = []
      for (authorities, isOptional) in demands {
        let options = try Certificates.server {
          $0.ticketSecret = Array(0..<32)
          $0.clientAuthorities = authorities
          $0.allowsAnonymousClients = isOptional
        }
        let listener = try await runtime.listen(
          on: .init("127.0.0.1", 0), options: options, serve: echo)
        resumed.append(try client.isResumed(listener.address))
      }
      #expect(resumed == [false, false, false, true, false])
    }
  }

  @Test(
    "Renewed tickets end with the client's certificate, or else after seven days",
    arguments: [2, 3], [nil, "alice"])
  func deadline(version: Int, name: String?) async throws {
    let time = Guarded(1_700_000_000)
    let options = try Certificates.server {
      $0.ticketLifetime = .seconds(86_400)
      $0.clock = { time.now }
      $0.clientAuthorities = try Certificates.trusted
      $0.allowsAnonymousClients = true
    }
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let address = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: options, serve: echo
      ).address
      let client = try Returning("TLSv1_\(version)", as: name)
      #expect(try !client.isResumed(address))
      // The tests' certificates are valid for two days.
      for _ in 1..<(name == nil ? 7 : 2) {
        time.with { $0 += 86_400 }
        #expect(try client.isResumed(address))
      }
      time.with { $0 += 86_400 }
      #expect(try !client.isResumed(address))
      #expect(try client.isResumed(address))
    }
  }

  @Test("Clients are told how long a ticket is good")
  func lifetime() async throws {
    let options = try Certificates.server { $0.ticketLifetime = .seconds(90) }
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let address = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: options, serve: echo
      ).address
      let said = try await Command.run(
        ["openssl", "s_client", "-tls1_2", "-connect", "\(address)"])
      #expect(said.output.contains("lifetime hint: 90 (seconds)"), "\(said.output)")
    }
  }

  @Test("A secret that can be guessed and a lifetime that TLS doesn't have are refused")
  func options() {
    #expect {
      try Certificates.server { $0.ticketSecret = Array("password".utf8) }
    } throws: {
      "\($0)".contains("ticketSecret must have at least 32 random bytes, not 8")
    }
    for lifetime in [Duration.zero, .seconds(604_801)] {
      #expect { try Certificates.server { $0.ticketLifetime = lifetime } } throws: {
        "\($0)".contains("ticketLifetime must be between 1.0 seconds and 604800.0 seconds")
      }
    }
  }
}
