import AloftNode
import AloftNodeJSON

private func states(_ sessions: Sessions) async throws {
  let board: Topic = sessions.topic("state/board", durability: .durable)
  let first: TopicCursor = try await board.publish([1], patch: ["a": [1], "b": [2]], key: "patch")
  let second: TopicCursor = try await board.publish([2], patch: ["a": nil], ifUnchangedSince: first)
  let contents: Topic.Contents = try await board.read()
  check(try contents.fields() == ["b": [2]] && contents.cursor == second, "a topic's fields")
  let stale = await failure { _ = try await board.publish([3], state: [], ifUnchangedSince: first) }
  check(stale == .conflict, "a state that has changed")
  _ = try await board.publish([3], state: [7], key: "state")
  for _ in 0..<2 {
    let updated: TopicCursor = try await board.update(key: "update") { state in
      state.append(8)
      return [4]
    }
    check(updated.number == 4, "an update takes effect once")
  }
  check(try await board.read().state == [7, 8], "a topic's state")

  let poll: Topic = sessions.topic("state/poll", durability: .durable, hasStrictKeys: true)
  let opened: TopicCursor = try await poll.publish(json: "open", key: "open")
  check(try await poll.publish(json: "open", key: "open") == opened, "a repeated event")
  check(
    await failure { _ = try await poll.publish(json: "other", key: "open") } == .exists, "strict")
  let voted: TopicCursor = try await poll.update(key: "vote", else: 40) { (votes: inout Int) in
    votes += 2
    return "voted"
  }
  check(try await poll.read().decoded(as: Int.self) == 42, "a state as JSON")

  let cursor: StreamCursor = try await sessions.cursor(of: [poll, board])
  check(try await cursor == StreamCursor([board.cursor, voted]), "the cursor of two topics")
  check(cursor.cursors.count == 2 && StreamCursor(cursor.description) == cursor, "as a text")
  check(StreamCursor("no cursor") == nil, "another text")
}

private func administration(_ sessions: Sessions) async throws {
  let history = Topic.History(events: 8, age: .seconds(3_600))
  let room: Topic = sessions.topic("room", history: history, durability: .durable)
  check(try await room.info() == nil && history.age == .seconds(3_600), "before its first use")
  let last: TopicCursor = try await room.publish(contentsOf: [[1], [2], [3, 3]])
  guard let info: Topic.Info = try await room.info() else { return check(false, "a topic's info") }
  check(info.name == "room" && info.history == history && info.cursor == last, "what it is")
  check(info.durability == .durable && info.idleTimeout == .seconds(86_400), "its options")
  check(info.eventCount == 3 && info.eventBytes == 4 && info.stateBytes == 0, "its sizes")

  try await room.setHistory(Topic.History(events: 1, bytes: 1_024, age: nil))
  try await room.setIdleTimeout(nil)
  let changed: Topic.Info? = try await room.info()
  check(changed?.eventCount == 1 && changed?.history.age == nil, "a shorter history")
  check(changed?.idleTimeout == nil, "no time-out")
  try await room.endStreams(of: sessions.principal("ann"))
  check(try await room.cursor.number == 4, "the end of a user's streams takes a number")

  let listed: [Topic.Info] = try await sessions.listTopics(prefix: "state/")
  check(listed.map(\.name) == ["state/board", "state/poll"], "topics by a prefix")
  guard let counted: Sessions.Statistics = await sessions.statistics() else {
    return check(false, "statistics")
  }
  check(counted.topics == 3 && counted.historyBytes > 0, "topics are counted")
  check(counted.evictedEvents == 0 && counted.readerCopyBytes == 0, "nothing is evicted or read")
  check(counted.loans == 0 && counted.recalls == 0, "a single node lends no copies")
  check(try await room.delete(), "a topic is deleted")
  check(try await room.delete() == false, "once")
  check(try await sessions.listTopics().count == 2, "and no longer listed")
}

func topics(_ sessions: Sessions) async throws {
  try await states(sessions)
  try await administration(sessions)
}
