import Aloft

func isValid(
  _ password: String, hash: String, on loop: EventLoop,
  verify: @escaping @Sendable (_ password: String, _ hash: String) -> Bool
) async throws -> Bool {
  try await loop.runBlocking(startingWithin: .seconds(5)) { verify(password, hash) }
}
