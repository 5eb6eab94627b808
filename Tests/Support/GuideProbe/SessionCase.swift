import Aloft
import AloftNode
import AloftNodeJSON

/// One call of a task on the loop of a node that is alone. A write includes its share of the log.
enum SessionCase: String {
  case show, put, update, add, patch, publish, entity
  case findByName = "find"
  case findOrCreate = "find-or-create"
  case newLogin = "log-in"
  case readJSON = "read-json"
  case updateJSON = "update-json"
  case topicPublish = "topic-publish"
  case topicSet = "topic-set"
  case topicVote = "topic-vote"
  case topicTell = "topic-tell"
  case topicPage = "topic-page"

  // From docs/guides/INTEGRATIONS.md:
  struct Cart: Codable { var items: [String: Int] = [:] }
  // End.

  /// What one caller works on.
  private struct Own: Sendable {
    let sessions: Sessions
    let name: String
    let session: Session
    let cookie: String
    let room: Topic
    let devices: Entities
  }

  func prepare(_ rig: Rig) async throws -> Work {
    let node: Node = try await rig.join()
    let devices: Entities = try await node.entities(
      "device", options: .init(durability: .durable)
    ) { _ in Device() }
    var all: [Own] = []
    for caller in 0..<Rig.callerCount {
      let name: String = "caller \(caller)"
      let session: Session = try await node.sessions.create(name: name, options: Rig.durable)
      let own = Own(
        sessions: node.sessions, name: name, session: session, cookie: try await session.text,
        room: node.sessions.topic(name, durability: .durable), devices: devices)
      if self == .readJSON { try await session.put(json: Cart(items: ["tea": 2, "cups": 6])) }
      if self == .topicPage { try await set("card", to: "text", in: own.room, key: "first") }
      all.append(own)
    }
    return rig.callers { [all] caller, count in
      if rawValue.hasPrefix("topic") { return try await useTopic(all[caller], count) }
      try await useSession(all[caller], count)
    }
  }

  private func useSession(_ own: Own, _ count: Int) async throws {
    let (sessions, session, bytes) = (own.sessions, own.session, Rig.payload)
    for _ in 0..<count {
      switch self {
      case .put: try await session.put(bytes)
      case .update: try await session.update { $0 = bytes }
      case .patch: try await session.patch(["field": bytes])
      case .publish: try await session.publish(bytes)
      case .findByName: try Self.require(await sessions.find(named: own.name) != nil)
      case .findOrCreate: try Self.require(await !sessions.findOrCreate(named: own.name).isNew)
      case .show: try Self.require(await guide_probe.show(own.cookie, sessions) != nil)
      case .add: try Self.require(await guide_probe.add([1], own.cookie, sessions))
      case .newLogin: _ = try await logIn(own.name, sessions)
      case .entity: try await own.devices[own.name].call("hello")
      case .updateJSON:
        // From docs/guides/INTEGRATIONS.md:
        try await session.update(else: Cart()) { cart in cart.items["tea", default: 0] += 2 }
      // End.
      case .readJSON:
        // From docs/guides/INTEGRATIONS.md:
        let cart = try await session.read().decoded(as: Cart.self)
        // End.
        Self.require(cart.items.count == 2)
      default: preconditionFailure("\(self) uses no session")
      }
    }
  }

  private func useTopic(_ own: Own, _ count: Int) async throws {
    let room: Topic = own.room
    for turn in 0..<count {
      // The warm-up has another count.
      let messageID = String(count * 1_000 + turn)
      switch self {
      case .topicPublish:
        // From docs/guides/TOPICS.md:
        try await room.publish(Array("hello".utf8), key: messageID)
      // End.
      case .topicSet: try await set("card", to: "text", in: room, key: messageID)
      case .topicVote: try await vote(in: room, key: messageID)
      case .topicTell: try await tell("note", to: room, key: messageID)
      case .topicPage: _ = try await page(of: room, room)
      default: preconditionFailure("\(self) uses no topic")
      }
    }
  }

  private static func require(_ holds: Bool) {
    precondition(holds, "a call has had another result")
  }
}
