import AloftHTTP
import AloftNode

/// A site with logins, written as HTTP.md, LOGINS.md and SESSIONS.md teach. With `GUIDES_OF_0_5` it
/// follows the guides of that release. `Benchmarks/peers/peer_logins.h` describes the states.
struct LoginSite: Sendable {
  private static let stateBytes: Int = 200

  let sessions: Sessions

  func respond(to request: HTTPRequest) async throws -> HTTPResponse {
    do {
      if request.path == "/login" { return .text(try await logIn(request.query ?? "")) }
      guard let (id, name) = Self.login(of: request) else { return HTTPResponse(.unauthorized) }
      let user: Principal = try await sessions.principal(name)
      let state: [UInt8]?
      if request.method == .get {
        state = try await sessions.find(id, principal: user)?.contents.state
      } else {
        state = try await sessions.session(text: id, principal: user)?.update { state in
          state[Self.stateBytes - 1] &+= 1
          return state
        }.result
      }
      return state.map { HTTPResponse(body: $0) } ?? HTTPResponse(.unauthorized)
    } catch let failure as SessionFailure {
      let isNoLogin: Bool = [.forbidden, .unknown, .closed].contains(failure.code)
      return isNoLogin ? HTTPResponse(.unauthorized) : .unavailable("try again\n")
    }
  }

  private func logIn(_ user: String) async throws -> String {
    let spaces: [UInt8] = Array(repeating: UInt8(ascii: " "), count: Self.stateBytes)
    let session: Session = try await sessions.create(
      state: Array((user.utf8 + spaces).prefix(Self.stateBytes)),
      principal: sessions.principal(user), idleTimeout: .seconds(14 * 86_400),
      options: SessionOptions(lifetime: .seconds(30 * 86_400)))
    return try await session.text + user
  }

  private static func login(of request: HTTPRequest) -> (id: String, name: String)? {
    #if GUIDES_OF_0_5
      let pairs = (request.fields["cookie"] ?? "").split { $0 == ";" || $0 == " " }
      guard let sid = pairs.first(where: { $0.hasPrefix("sid=") })?.dropFirst(4) else { return nil }
      return (String(sid.prefix(32)), String(sid.dropFirst(32)))
    #else
      guard let sid: String = request.cookie(named: "sid") else { return nil }
      return (
        String(decoding: sid.utf8.prefix(32), as: UTF8.self),
        String(decoding: sid.utf8.dropFirst(32), as: UTF8.self)
      )
    #endif
  }
}
