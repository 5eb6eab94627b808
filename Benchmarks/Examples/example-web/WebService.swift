import Aloft
import AloftHTTP
import AloftJSON
import AloftNode
import AloftNodeHTTP
import AloftNodeJSON

/// Notes with a login, JSON, files and a live feed, on three nodes of which any may be killed.
@main
struct WebService: AsyncProgram {
  struct Note: Codable { var text: String }
  static func run() async throws {
    let ports: [UInt16] = CommandLine.arguments.dropFirst(2).compactMap { UInt16($0) }
    guard ports.count >= 2 else { return print("usage: example-web FOLDER HTTP-PORT PORT [SEED]") }
    let key: [UInt8] = Array("in production, read a secret".utf8)
    var options = NodeOptions(name: "\(ports[1])", keys: [key], data: "data-\(ports[1])")
    options.listen = SocketAddress("127.0.0.1", ports[1])
    options.seeds = ports.dropFirst(2).map { SocketAddress("127.0.0.1", $0) }
    let runtime = try Runtime()
    let sessions: Sessions = try await runtime.join(options).sessions
    @Sendable func login(_ request: HTTPRequest) async throws -> (session: Session, notes: Topic) {
      let cookie: String.UnicodeScalarView = (request.cookies["login"] ?? "").unicodeScalars
      let (id, user) = (String(cookie.prefix(32)), String(cookie.dropFirst(32)))
      do {
        let found = try await sessions.find(id, principal: sessions.principal("login/\(user)"))
        if let found { return (found.session, sessions.topic("notes/\(user)")) }
      } catch let failure as SessionFailure where failure.code == .forbidden {}
      throw HTTPError(.unauthorized, "log in first")
    }
    let app = HTTPRouter()
    try app.files(from: CommandLine.arguments[1])
    app.post("/login", bodyBytesMax: 200) { request in
      let user: String = try await request.form().require("user")  // Check a password here.
      let session = try await sessions.create(
        principal: sessions.principal("login/\(user)"), idleTimeout: .seconds(86_400))
      var response: HTTPResponse = .redirect(to: "/#notes")
      try await response.setCookie("login", session.text + user)
      return response
    }
    let api: HTTPRouter = app.group("/api").allowOrigins(["https://app.example"])
    api.post("/notes", bodyBytesMax: 2_048) { request in
      let (notes, note) = try await (login(request).notes, request.decode(as: Note.self))
      let key: String? = request.queryParameters["key"]
      guard 1...255 ~= key?.utf8.count ?? 1 else { throw HTTPError(.badRequest, "invalid 'key'") }
      try await notes.publish(json: note, key: key)
      return try .json(note, .created)
    }
    api.get("/feed") { request in
      let (session, notes) = try await login(request)
      return .events(of: [notes], resuming: request, from: .oldest, while: session)
    }
    api.delete("/login") { request in
      try await login(request).session.close()
      return HTTPResponse(.noContent)
    }
    _ = try await runtime.listen(on: .init("127.0.0.1", ports[0]), handler: HTTPServer(router: app))
    await ShutdownSignal.wait()
    await runtime.shutdown(within: .seconds(5))
  }
}
