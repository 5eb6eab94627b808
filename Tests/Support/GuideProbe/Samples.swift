import AloftHTTP
import AloftNode
import AloftNodeHTTP
import AloftNodeJSON
import FoundationEssentials

// From docs/guides/LOGINS.md:
func logIn(_ user: String, _ sessions: Sessions) async throws -> String {
  let session = try await sessions.create(
    principal: sessions.principal("login/" + user), idleTimeout: .seconds(14 * 86_400),
    // End. A node that is alone can't replicate.
    options: SessionOptions(lifetime: .seconds(30 * 86_400), durability: .durable))
  // From docs/guides/LOGINS.md:
  return try await session.text + user
}

func login(
  of cookie: String, _ sessions: Sessions
) async throws -> (session: Session, contents: Session.Contents)? {
  let id = String(decoding: cookie.utf8.prefix(32), as: UTF8.self)
  let name = String(decoding: cookie.utf8.dropFirst(32), as: UTF8.self)
  let user = try await sessions.principal("login/" + name)
  do {
    return try await sessions.find(id, principal: user)
  } catch let failure as SessionFailure where failure.code == .forbidden {
    return nil
  }
}
// End.

// From docs/guides/SESSIONS.md:
func show(_ cookie: String, _ sessions: Sessions) async throws -> [UInt8]? {
  try await sessions.find(cookie)?.contents.state
}

func add(_ item: [UInt8], _ cookie: String, _ sessions: Sessions) async throws -> Bool {
  guard let session = try await sessions.session(text: cookie) else { return false }
  do {
    try await session.update { $0 += item }
    return true
  } catch let failure as SessionFailure where [.unknown, .closed].contains(failure.code) {
    return false
  }
}
// End.

// From docs/guides/TOPICS.md:
func set(_ card: String, to text: String, in room: Topic, key: String) async throws {
  let event = try JSONEncoder().encode(["cards": [card: text]])
  try await room.publish(Array(event), patch: [card: Array(text.utf8)], key: key)
}

func vote(in poll: Topic, key: String) async throws {
  try await poll.update(key: key, else: 0) { votes in
    votes += 1
    return ["votes": votes]
  }
}

func tell(_ note: String, to inbox: Topic, key: String) async throws {
  try await inbox.publish(json: ["note": note], key: key)
}
// End.

// From docs/guides/TOPICS.md:
func page(of room: Topic, _ inbox: Topic) async throws -> HTTPResponse {
  let board = try await room.read()
  let after = try await StreamCursor([board.cursor, inbox.cursor])
  let cards = try board.fields().mapValues { String(decoding: $0, as: UTF8.self) }
  // A user's "</script>" must stay text.
  let json = try JSONEncoder().encode(["cards": cards])
    .flatMap { $0 == UInt8(ascii: "<") ? Array(#"\u003c"#.utf8) : [$0] }
  return .html(
    """
    <!doctype html><body>
    <script id=first type=application/json>\(String(decoding: json, as: UTF8.self))</script>
    <script>const cursorOfThePage = '\(after)'</script><script src=/board.js></script>
    """)
}
// End.

// From docs/guides/ENTITIES.md:
struct Device: EntityHandler {
  func received(_ entity: Entity, _ message: [UInt8]) async throws -> [UInt8] {
    if !message.isEmpty {
      try entity.save("online")
      try entity.setAlarm(after: .seconds(1))
    }
    return entity.state
  }

  func alarm(_ entity: Entity) async throws { try entity.save("offline") }
}
// End.
