import AloftNode

func logIn(_ user: String, _ sessions: Sessions) async throws -> String {
  let session = try await sessions.create(
    principal: sessions.principal(user), idleTimeout: .seconds(14 * 86_400),
    options: SessionOptions(lifetime: .seconds(30 * 86_400)))
  return try await session.text + user
}

func login(
  of cookie: String, _ sessions: Sessions
) async throws -> (session: Session, contents: Session.Contents)? {
  let user = try await sessions.principal(String(cookie.dropFirst(32)))
  do {
    return try await sessions.find(String(cookie.prefix(32)), principal: user)
  } catch let failure as SessionFailure where failure.code == .forbidden {
    return nil
  }
}
