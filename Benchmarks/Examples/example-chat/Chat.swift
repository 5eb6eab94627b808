import Aloft
import AloftHTTP

/// A chat in the browser: one room, and a WebSocket for each who is in it. What people write stays
/// text: the page never takes it for HTML.
///
/// `swift run example-chat`, then open http://127.0.0.1:8080/ in two windows.
@main
struct Chat: AsyncProgram {
  static func run() async throws {
    let port = CommandLine.arguments.dropFirst().first.flatMap { UInt16($0) } ?? 8_080
    let runtime = try Runtime(.init(eventLoops: 2))
    let room = try runtime.registry.group("room")
    var options = WebSocketOptions()
    options.awaitsOtherWriters = false  // A shutdown needn't wait for other members' messages.
    let router = HTTPRouter()
    router.get("/") { _ in page }
    router.get("/chat") { [options] _ in
      .webSocket(options) { try await talk($0, in: room, of: runtime) }
    }
    let server = HTTPServer(router: router)
    let listener = try await runtime.listen(on: .init("127.0.0.1", port), handler: server)
    print("http://\(listener.address)/")
    await ShutdownSignal.wait(orInputPipeCloses: true)
    await runtime.shutdown(within: .seconds(5))
  }

  /// It has its script in itself, and asks nobody else.
  static let page = HTTPResponse(
    .ok,
    [
      "content-type": "text/html; charset=utf-8",
      "content-security-policy":
        "default-src 'none'; connect-src 'self'; "
        + "script-src 'unsafe-inline'; style-src 'unsafe-inline'",
    ],
    body: PackageResources.chat_html)

  /// The first message is a name; all others go to everybody, on whatever event loop they are.
  static func talk(_ socket: AsyncWebSocket, in room: Registry.Group, of runtime: Runtime)
    async throws
  {
    var messages = socket.messages.makeAsyncIterator()
    guard case .text(let name) = try await messages.next() else { return }
    try room.join(socket.connection)
    try await say("\(name) is here", in: room)
    // Reading throws if the connection breaks. Then this member has left, too.
    while case .text(let text) = try? await messages.next() {
      try await say("\(name): \(text)", in: room)
    }
    // All leave at a shutdown, so nobody needs to be told.
    if runtime.isShuttingDown { return }
    try? room.leave(socket.connection)
    try await say("\(name) has left", in: room)
  }

  /// Sends one frame to all members. It waits for slow ones, which slows a fast talker down.
  static func say(_ text: String, in room: Registry.Group) async throws {
    try await room.broadcast(WebSocket.frame(text), within: .seconds(30))
  }
}
