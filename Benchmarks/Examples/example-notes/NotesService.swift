import Aloft
import AloftHTTP
import AloftNode

/// Keeps notes in replicated sessions: `POST /NAME` adds one, and `GET /NAME` lists them.
@main
struct NotesService: AsyncProgram {
  static func run() async throws {
    let arguments: [String] = Array(CommandLine.arguments.dropFirst())
    let ports: [UInt16] = arguments.dropFirst().compactMap { UInt16($0) }
    guard let name = arguments.first, ports.count >= 2 else {
      return print("usage: notes NAME HTTP-PORT NODE-PORT [SEED-PORT]")
    }
    let key: [UInt8] = Array("in production, read a secret".utf8)
    var options = NodeOptions(name: name, keys: [key], data: "data-\(name)")
    options.listen = SocketAddress("127.0.0.1", ports[1])
    options.seeds = ports.dropFirst(2).map { SocketAddress("127.0.0.1", $0) }

    let runtime = try Runtime()
    let node: Node = try await runtime.join(options)
    let http = HTTPServer { try await respond(to: $0, with: node.sessions) }
    let address = SocketAddress("127.0.0.1", ports[0])
    let listener: Listener = try await runtime.listen(on: address, handler: http)
    print("\(name) serves http://\(listener.address)/")

    await ShutdownSignal.wait()
    // Requests in flight finish, and then the node stops.
    await runtime.shutdown(within: .seconds(5))
  }

  static func respond(
    to request: HTTPRequest, with sessions: Sessions
  ) async throws -> HTTPResponse {
    do {
      // Every node finds the same session by its name. The first request creates it.
      let (session, contents, _) = try await sessions.findOrCreate(
        named: request.path, idleTimeout: .seconds(3_600))
      guard request.method == .post else {
        return .text(String(decoding: contents.state, as: UTF8.self))
      }
      let note: [UInt8] = try await request.body.collect(upTo: 1_024)
      // Returns when a quorum of nodes has it on disk.
      try await session.append(note + "\n".utf8)
      return .text(String(decoding: try await session.read().state, as: UTF8.self))
    } catch let failure as SessionFailure {
      let isPermanent: Bool = failure.code == .limit || failure.code == .invalid
      throw HTTPError(isPermanent ? .badRequest : .serviceUnavailable, "\(failure)")
    }
  }
}
