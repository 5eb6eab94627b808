import Aloft
import AloftHTTP
import AloftNode
import AloftNodeHTTP
import AloftTLS
import Glibc

/// A chat on three nodes. Behind a load balancer any of them may be killed, and no line is lost.
///
/// `chat 1` founds a cluster and serves http://127.0.0.1:8080/#ROOM; `chat 2` and `chat 3` join it
/// at 127.0.0.2 and 127.0.0.3. `CHAT_STORE` names a replicated PostgreSQL database to use, and
/// `CHAT_CERTIFICATE` a PEM file with a certificate and its key, for HTTPS.
@main
struct ChatCluster: AsyncProgram {
  static func run() async throws {
    let numbers = CommandLine.arguments.dropFirst().compactMap { UInt16($0) }
    guard let number = numbers.first, 1...3 ~= number, numbers.count != 2 else {
      return print("usage: chat 1|2|3 [HTTP-PORT PORT]")
    }
    let (host, ports) = ("127.0.0.\(number)", numbers.dropFirst() + [8_080, 7_000])
    let keys: [[UInt8]] = [Array("a key that all nodes have".utf8)]
    var options = NodeOptions(name: "\(number)", keys: keys, data: "data-\(number)")
    options.seeds = number == 1 ? [] : [SocketAddress("127.0.0.1", ports[2])]
    if let store = setting("CHAT_STORE") { options = NodeOptions(keys: keys, store: store) }
    options.isStoreReplicated = options.store != nil
    options.listen = SocketAddress(host, ports[2])
    let runtime = try Runtime()
    let node: Node = try await runtime.join(options, onEvent: report)
    var connections = ConnectionOptions()
    if let file = setting("CHAT_CERTIFICATE") {
      connections.security = .tls(try TLSServer([TLSCertificate(file: file)]))
    }
    let server = HTTPServer(router: routes(node.sessions))
    _ = try await runtime.listen(on: .init(host, ports[1]), options: connections, handler: server)
    log("node \(await node.status()?.node ?? 0) serves \(host):\(ports[1])\n")
    await ShutdownSignal.wait()
    await runtime.shutdown(within: .seconds(2))
  }

  static func routes(_ sessions: Sessions) -> HTTPRouter {
    let router = HTTPRouter()
    router.get("/") { _ in .html(String(decoding: PackageResources.chat_html, as: UTF8.self)) }
    router.get("/rooms/:name") {
      .events(of: [sessions.topic($0.path)], resuming: $0, from: .oldest)
    }
    router.post("/rooms/:name", bodyBytesMax: 3 << 10) { request in
      // Other sites' pages can't send this field.
      guard let key = request.fields["idempotency-key"] else {
        return .text("no key\n", .badRequest)
      }
      let room: Topic = sessions.topic(request.path)
      do {
        return .text("\(try await room.publish(request.body.collect(), key: key))")
      } catch let failure as SessionFailure
        where [.limit, .invalid, .exists].contains(failure.code)
      {
        return .text("\(failure)\n", .badRequest)
      }
    }
    return router
  }

  @Sendable static func report(_ event: Node.Event) {
    switch event {
    case .dead(let peer), .down(let peer): log("node \(peer.node) is declared dead\n")
    default: break
    }
  }
}

func log(_ line: String) { _ = unsafe write(STDERR_FILENO, line, line.utf8.count) }
func setting(_ name: String) -> String? { unsafe getenv(name).map { unsafe String(cString: $0) } }
