import Aloft
import AloftNode
import AloftService
import Foundation
import Hummingbird
import Logging

/// The contents of a user's session.
struct Visit: Codable {
  var user: String
  var notes: [String] = []

  init(user: String) { self.user = user }
  init(_ state: [UInt8]) throws { self = try JSONDecoder().decode(Self.self, from: Data(state)) }
  func state() throws -> [UInt8] { try Array(JSONEncoder().encode(self)) }
}

/// Users log in and keep notes on any of three processes. Their sessions are stored in Aloft: when
/// a process is killed, its users continue on another one, still logged in and with their notes.
///
/// ```
/// example-hummingbird a /tmp/a 8081 7001          # founds a cluster
/// example-hummingbird b /tmp/b 8082 7002 7001     # joins it by the port of the first
/// example-hummingbird c /tmp/c 8083 7003 7001
/// curl -c cookies -d ada localhost:8081/login
/// curl -b cookies -d 'buy milk' localhost:8082/notes
/// curl -b cookies localhost:8083/notes
/// ```
@main
struct Notebook: AsyncProgram {
  static func run() async throws {
    let words = Array(CommandLine.arguments.dropFirst())
    let ports = words.dropFirst(2).compactMap { UInt16($0) }
    guard ports.count >= 2, ports.count == words.count - 2 else {
      return print(
        "usage: example-hummingbird NAME DATA-DIRECTORY HTTP-PORT NODE-PORT [SEED-PORT...]")
    }
    var options = NodeOptions(
      name: words[0], keys: [Array("a key that all nodes have".utf8)], data: words[1])
    options.listen = SocketAddress("127.0.0.1", ports[1])
    options.seeds = ports.dropFirst(2).map { SocketAddress("127.0.0.1", $0) }

    let logger = Logger(label: "notebook")
    let runtime = try Runtime(.init(eventLoops: 1))
    let cluster = try await NodeService(joining: options, on: runtime, logger: logger)
    let app = Application(
      router: routes(cluster.node),
      configuration: .init(address: .hostname("127.0.0.1", port: Int(ports[0]))),
      // At SIGTERM they end in reverse order: the web server, then the node, then the runtime.
      services: [RuntimeService(runtime), cluster], logger: logger)
    try await app.runService()
  }

  static func routes(_ node: Node) -> Router<BasicRequestContext> {
    let router = Router()
    // A real service would check a password here.
    router.post("login") { request, _ in
      let visit = Visit(user: try await text(of: request))
      let session = try await node.sessions.create(
        state: visit.state(), idleTimeout: .seconds(1_800))
      var response = Response(status: .noContent)
      // It can't be guessed or forged.
      response.setCookie(
        Cookie(name: "session", value: try await node.sessions.text(of: session.id)))
      return response
    }
    router.post("notes") { request, _ in
      let note = try await text(of: request)
      // If another process adds a note at the same time, this closure runs again: none is lost.
      let (count, _) = try await session(of: request, node).update { state in
        var visit = try Visit(state)
        visit.notes.append(note)
        state = try visit.state()
        return visit.notes.count
      }
      return "\(count)\n"
    }
    router.get("notes") { request, _ in
      let visit = try await Visit(session(of: request, node).read().state)
      return "\(visit.user): \(visit.notes.joined(separator: ", "))\n"
    }
    router.post("logout") { request, _ in
      try await session(of: request, node).close()
      return HTTPResponse.Status.noContent
    }
    // The nodes that have the sessions on disk.
    router.get("nodes") { _, _ in
      let members = await node.status()?.members ?? []
      return members.filter(\.isVoter).map(\.name).sorted().joined(separator: " ") + "\n"
    }
    return router
  }

  /// This takes no request: the session's own calls fail if it has ended.
  static func session(of request: Request, _ node: Node) async throws -> Session {
    guard let cookie = request.cookies["session"]?.value,
      let session = try await node.sessions.session(text: cookie)
    else { throw HTTPError(.unauthorized, message: "log in first") }
    return session
  }

  static func text(of request: Request) async throws -> String {
    String(buffer: try await request.body.collect(upTo: 4_096))
  }
}

/// With 503, as when two of the three nodes are gone, a load balancer should try another process.
extension SessionFailure: @retroactive HTTPResponseError {
  public var status: HTTPResponse.Status {
    switch code {
    case .unknown, .closed: .unauthorized
    case .limit: .contentTooLarge
    default: .serviceUnavailable
    }
  }

  public func response(from request: Request, context: some RequestContext) -> Response {
    Response(status: status, headers: status == .serviceUnavailable ? [.retryAfter: "1"] : [:])
  }
}
