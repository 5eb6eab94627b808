import Aloft
import AloftHTTP
import AloftNode
import AloftTLS
import Glibc

/// A chat in the browser on three nodes, any of which may be killed: its users stay in their rooms.
///
/// ```
/// chat 1        # founds a cluster, and serves http://127.0.0.1:8080/
/// chat 2        # joins it, and serves http://127.0.0.2:8080/; chat 3 does the same
/// ```
/// What follows `#` in the page's address is the room. Two more numbers choose the ports of HTTP
/// and of the cluster. It serves HTTPS if `CHAT_CERTIFICATE` names a PEM file with a certificate
/// and its key.
@main
struct ChatCluster: AsyncProgram {
  static let hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]

  static func run() async throws {
    let numbers = CommandLine.arguments.dropFirst().compactMap { UInt16($0) }
    guard let number = numbers.first, 1...3 ~= number, numbers.count != 2 else {
      return print("usage: chat 1|2|3 [HTTP-PORT PORT]")
    }
    let (host, ports) = (hosts[Int(number) - 1], numbers.dropFirst() + [8_080, 7_000])
    var options = NodeOptions(
      name: "\(number)", keys: [Array("a key that all nodes have".utf8)], data: "data-\(number)")
    options.listen = SocketAddress(host, ports[2])
    options.seeds = number == 1 ? [] : [SocketAddress(hosts[0], ports[2])]
    let runtime = try Runtime()
    let node: Node = try await runtime.join(options, onEvent: report)
    let sessions: Sessions = node.sessions
    await sessions.serve(Doorman(sessions: sessions))
    var connections = ConnectionOptions()
    let certificate: String? = unsafe getenv("CHAT_CERTIFICATE").map { unsafe String(cString: $0) }
    if let certificate {
      connections.security = .tls(try TLSServer([TLSCertificate(file: certificate)]))
    }
    let (http, ws): (String, String) = certificate == nil ? ("http", "ws") : ("https", "wss")
    // A page connects to any of the nodes, whichever it is from.
    let nodes = hosts.map { "\(ws)://\($0):\(ports[1])" }.joined(separator: " ")
    let text = String(decoding: PackageResources.chat_html, as: UTF8.self)
    let page = HTTPResponse.html(text.replacing("NODES", with: nodes))
    var web = WebSocketOptions()
    web.origins = .list((hosts + ["localhost"]).map { "\(http)://\($0):\(ports[1])" })
    web.messageBytesMax = 3 << 10
    let server = HTTPServer { [web] request in
      request.path == "/chat" ? .webSocket(web) { try await talk($0, sessions) } : page
    }
    let listener: Listener = try await runtime.listen(
      on: .init(host, ports[1]), options: connections, handler: server)
    print("\(http)://\(listener.address)/")
    await ShutdownSignal.wait()
    await node.shutdown()
    await runtime.shutdown(within: .seconds(5))
  }

  @Sendable static func report(_ event: Node.Event) {
    switch event {
    case .dead(let peer), .down(let peer):
      let line: String = "node \(peer.node) is declared dead\n"
      _ = unsafe Glibc.write(STDERR_FILENO, line, line.utf8.count)
    default: break
    }
  }

  static func talk(_ socket: AsyncWebSocket, _ sessions: Sessions) async throws {
    // The user's ID, the number of the first line that the page lacks, the room, and a name.
    guard case .text(let hello) = await socket.messages.first(where: { _ in true }) else { return }
    let words = hello.split(separator: "\n")
    guard words.count == 4, let next = UInt64(words[1]) else { return }
    let room = try await sessions.room(words[2])
    // Ends 15 s after the last attachment: until then the user may return, at any node.
    let user = try await sessions.open(
      named: "user \(words[0])", state: Array("\(words[2])\n\(words[3])".utf8),
      idleTimeout: .seconds(15)
    ).session
    let presence = try await user.attach()
    defer { presence.detach() }
    try await withThrowingTaskGroup { tasks in
      tasks.addTask {
        for try await line in try await room.subscribe(from: next) {
          try await socket.send("\(line.number) \(String(decoding: line.bytes, as: UTF8.self))")
        }
      }
      tasks.addTask {
        for await case .text(let line) in socket.messages {
          // An empty one asks whether this node is alive.
          if line.isEmpty { try await socket.send("") } else { try await room.add(line) }
        }
      }
      defer { tasks.cancelAll() }
      try await tasks.next()
    }
  }
}
