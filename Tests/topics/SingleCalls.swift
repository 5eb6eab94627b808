import Aloft
import AloftHTTP
import AloftNode
import AloftNodeHTTP
import AloftSessionClient
import FoundationEssentials

/// The routes below /calls/, each of which makes one kind of call, and answers in JSON.
struct SingleCalls: Sendable {
  let node: Node
  let runtime: Runtime
  let host: String

  private var sessions: Sessions { node.sessions }

  func respond(to call: Call) async throws -> HTTPResponse {
    let route: [Substring] = call.request.path.split(separator: "/")
    if route[1] == "events" {
      let topics: [Topic] = call["name"].split(separator: ",").map { sessions.topic(String($0)) }
      return .events(of: topics, resuming: call.request)
    }
    let answer: any Encodable =
      switch route[1] {
      case "topic": try await askTopic(route[2], call)
      case "session": try await askSession(route[2], call)
      default: try await askNode(route[2], call)
      }
    return HTTPResponse(body: Array(try JSONEncoder().encode(answer)))
  }

  private func askTopic(_ verb: Substring, _ call: Call) async throws -> any Encodable {
    let history = Topic.History(events: call["history", else: 4_096])
    let topic: Topic = sessions.topic(call["name"], history: history)
    switch verb {
    case "publish":
      let events: [[UInt8]] = Array(repeating: call.body, count: call["count", else: 1])
      return try await topic.publish(contentsOf: events, key: call.key).description
    case "cursor": return try await topic.cursor.description
    case "state": return Self.text(try await topic.read().state)
    case "fields": return try await topic.read().fields().mapValues(Self.text)
    case "info": return try await topic.info().map(Self.figures)
    case "list": return try await sessions.listTopics(prefix: topic.name).map(\.name)
    case "find": return try await sessions.get(named: "topic/" + topic.name) != nil
    case "delete": return try await topic.delete()
    case "set-history": try await topic.setHistory(history)
    case "set-idle": try await topic.setIdleTimeout(.seconds(call["seconds", else: 0]))
    default: throw HTTPError(.notFound, "no such call")
    }
    return true
  }

  private func askSession(_ verb: Substring, _ call: Call) async throws -> any Encodable {
    let session: Session = try await sessions.open(named: call["name"]).session
    let key: String = call.key ?? ""
    switch verb {
    case "append": return try await session.append(call.body, key: key)
    case "patch": return try await session.patch(["field": call.body], key: key)
    case "publish": return try await session.publish(call.body, key: key)
    case "state": return Self.text(try await session.read().state)
    case "outbox": return try await session.events().events.map(Self.text)
    default: throw HTTPError(.notFound, "no such call")
    }
  }

  private func askNode(_ verb: Substring, _ call: Call) async throws -> any Encodable {
    switch verb {
    case "owners":
      let hasVoters: Bool = setting("BOARD_STORE") == nil
      // A third of the slots is 5,461.
      return await node.status()?.members.count { $0.slots > 5_000 && ($0.isVoter || !hasVoters) }
    case "statistics":
      return await sessions.statistics().map {
        ["topics": $0.topics, "copies": $0.readerCopyBytes, "evicted": Int($0.evictedEvents)]
      }
    case "log-in": return try await logIn(call["user"], sessions)
    case "logins":
      let user: Principal = try await sessions.principal("login/" + call["user"])
      return try await logins(of: user, sessions).map { login in
        ["created": login.createdAt, "used": login.lastUsedAt, "left": login.remainingLifetime]
          .mapValues(Self.seconds)
      }
    case "open-as-client": return try await openAsClient(call["name"])
    case "first-sample": return try await firstItem(key: call.key ?? "")
    case "hold":
      try await Crowd(sessions, runtime).hold(milliseconds: call["milliseconds", else: 0])
      return true
    case "crowd": return try await Crowd(sessions, runtime).publish(to: call["count", else: 0])
    default: throw HTTPError(.notFound, "no such call")
    }
  }

  private func openAsClient(_ name: String) async throws -> Bool {
    let token: String = try await node.clientToken(for: "somebody")
    let client: SessionClient = try await .connect(
      runtime, .init(addresses: [SocketAddress(host, 7_100)], token: token))
    let isNew: Bool = try await client.open(named: name).isNew
    await client.close()
    return isNew
  }

  /// What the first sample of TOPICS.md prints first.
  private func firstItem(key: String) async throws -> String? {
    let (lines, sink) = AsyncThrowingStream.makeStream(of: String.self)
    let reader = Task {
      do {
        try await fragment(node: node, messageID: key) { sink.yield("\($0)") }
      } catch { sink.finish(throwing: error) }
    }
    defer { reader.cancel() }
    return try await lines.first { _ in true }
  }

  private static func figures(_ info: Topic.Info) -> [String: Double?] {
    [
      "history": Double(info.history.events), "events": Double(info.eventCount),
      "idle": seconds(info.idleTimeout),
    ]
  }

  private static func seconds(_ time: Duration?) -> Double? { time.map { $0 / .seconds(1) } }
  private static func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
}
