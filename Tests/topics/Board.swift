import AloftHTTP
import AloftNode
import FoundationEssentials
import Glibc

/// The routes around the guides' functions, which the guides leave to the reader.
struct Board: Sendable {
  let sessions: Sessions
  /// That of its node.
  let number: String

  func respond(to call: Call) async throws -> HTTPResponse {
    if call.request.path == "/board.js" {
      let script: Data = try Data(contentsOf: URL(filePath: "board.js"))
      return HTTPResponse(.ok, ["content-type": "text/javascript"], body: Array(script))
    }
    let cookie = call.request.cookie(named: "login") ?? ""
    let user = String(cookie.dropFirst(32))
    if call.request.path == "/events" {
      guard let login: Session = try await loginOfStream(cookie, sessions) else {
        throw HTTPError(.forbidden, "sign in")
      }
      report("\(user) \(number)", to: STDOUT_FILENO)
      let rooms: [Topic] = try await room(call, of: user).map { [$0] } ?? []
      return stream(of: rooms + [inbox(of: user)], call.request, login)
    }
    let own: Session? = try await login(of: cookie, sessions)?.session
    if let own, user != "visitor" { return try await respond(to: call, of: user, own) }
    switch (call.request.path, own) {
    case ("/sign-in", let visitor?):
      return withCookie(try await signIn(visitor, as: call["user"], sessions), .text("done"))
    case ("/", _):
      return withCookie(try await logIn("visitor", sessions), .html("<title>Sign in</title>"))
    default: throw HTTPError(.unauthorized, "sign in")
    }
  }

  private func respond(to call: Call, of user: String, _ own: Session) async throws -> HTTPResponse
  {
    let key: String = call.key ?? ""
    switch call.request.path {
    case "/me": return .text(user)
    case "/logout": try await own.close()
    case "/idle": try await own.setIdleTimeout(.seconds(call["seconds", else: 0]))
    case "/tell": try await tell(call.text, to: inbox(of: call["user"]), key: key)
    case "/vote": try await vote(in: sessions.topic("poll"), key: key)
    default: return try await respondInRoom(to: call, of: user)
    }
    return .text("done")
  }

  private func respondInRoom(to call: Call, of user: String) async throws -> HTTPResponse {
    guard let room: Topic = try await room(call, of: user) else {
      throw HTTPError(.forbidden, "not a member")
    }
    switch call.request.path {
    case "/": return try await page(of: room, inbox(of: user))
    case "/card": try await set(call["card"], to: call.text, in: room, key: call.key ?? "")
    case "/remove":
      _ = try await sessions.open(named: "removed/\(room.name)/\(call["user"])")
      try await room.endStreams(of: sessions.principal("login/" + call["user"]))
    default: throw HTTPError(.notFound, "no such page")
    }
    return .text("done")
  }

  /// Nil if the user was removed from it.
  private func room(_ call: Call, of user: String) async throws -> Topic? {
    let room: Topic = sessions.topic("room:" + call["room"])
    return try await sessions.get(named: "removed/\(room.name)/\(user)") == nil ? room : nil
  }

  private func inbox(of user: String) -> Topic { sessions.topic("inbox:" + user) }

  private func withCookie(_ value: String, _ response: HTTPResponse) -> HTTPResponse {
    var response: HTTPResponse = response
    response.fields["set-cookie"] = "login=\(value); HttpOnly; SameSite=Lax; Path=/"
    return response
  }
}
