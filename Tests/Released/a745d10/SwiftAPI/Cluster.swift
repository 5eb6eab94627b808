import Aloft
import AloftNode

/// "+" appends to its state, "-" does so and fails, "f" does so and flushes, and "a" sets an alarm.
private struct Tally: EntityHandler {
  let notes: Notes

  func received(_ entity: Entity, _ message: [UInt8]) async throws -> [UInt8] {
    let word = String(decoding: message, as: UTF8.self)
    if ["+", "-", "f"].contains(word) { try entity.save(entity.text + word) }
    if word == "-" { throw EntityFailure("refused") }
    if word == "f" { try await entity.flush() }
    if word == "a" {
      try entity.setAlarm(after: patience)
      try entity.cancelAlarm()
      check(!entity.hasAlarm && entity.siblings.kind == "tally", "an alarm is removed")
      try entity.setAlarm(after: .milliseconds(20))
    }
    return entity.state
  }

  func alarm(_ entity: Entity) throws {
    try entity.save(entity.state + bytes("!"))
    notes.add("alarm of \(entity.name)")
  }

  func stopping(_ entity: Entity, _ reason: EntityStopReason) {
    switch reason {
    case .idle: notes.add("idle")
    case .handOver: notes.add("handed over")
    case .cancelled: notes.add("cancelled")
    }
  }
}

private func entities(at node: Node) async throws {
  let notes = Notes()
  let options = EntityOptions(durability: .durable, timeLimit: patience)
  try await node.entities("tally", idleAfter: .milliseconds(100), options: options) { _ in
    Tally(notes: notes)
  }
  let tally: EntityReference = node.entities("tally")["d7"]
  check(try await tally.call("+", key: "once", within: patience) == "+", "a reply")
  check(try await tally.call(bytes("f"), within: patience) == bytes("+f"), "a flushed save")
  check(try await tally.call("+", key: "once", within: patience) == "+", "a key's first reply")
  let error = await thrown { _ = try await tally.call("-", within: patience) }
  check(error is EntityFailure, "a handler's failure reaches the caller")
  check(try await tally.call("a", within: patience) == "+f", "and stores nothing")
  for note in ["cancelled", "alarm of d7", "idle"] { try await notes.expect(note) }
  check(try await tally.call("?", within: patience) == "+f!", "the state outlasts its handler")
}

private func reads(_ sessions: Sessions) async throws {
  let session = try await sessions.create(state: bytes("A"), options: .init(durability: .durable))
  check(try await session.readConfirmed().state == bytes("A"), "a confirmed read")
  let cookie: String = try await session.text
  check(try sessions.idNow(of: cookie) == session.id, "a cookie's ID")
  let notes = Notes()
  sessions.find(cookie) { _, state, _, _ in notes.add(text(state)) }
  sessions.find("nothing") { id, _, _, failure in
    if id == nil, failure?.code == .unknown { notes.add("unknown") }
  }
  for note in ["A", "unknown"] { try await notes.expect(note) }
}

/// A node that is held at format version 5, and calls itself.
func cluster(in runtime: Runtime, folder: String) async throws {
  var options = NodeOptions(name: "a", keys: [bytes("a key that all nodes have")], data: folder)
  options.timing = .relaxed
  options.diskReserve = 1 << 20
  options.formatVersionMax = 5
  let notes = Notes()
  let node: Node = try await runtime.join(options, within: patience) { _ in
  } prepare: { node in
    node.onCall { call, request in
      guard request.byteCount > 0 else { return call.onCancelled { notes.add("cancelled") } }
      let answer: String = text(request)
      Task { call.reply(answer) }
    }
  }
  await node.onNameConflict { name, _ in check(false, "a single node's conflict about \(name)") }
  try await eventually("the node is ready") { await node.status()?.isReady == true }
  var sessions: Sessions = node.sessions
  sessions.patience = patience
  try await entities(at: node)
  try await reads(sessions)

  guard let status = await node.status() else { return check(false, "a status") }
  check(status.formatVersion == 5 && status.members[0].formatVersionMax == 5, "a held format")
  check(status.members[0].version != nil, "a member's release")
  check(try await node.call(status.node, bytes("s"), within: patience) == bytes("s"), "an answer")
  let error = await thrown { _ = try await node.call(status.node, [], within: .seconds(1)) }
  check(error as? NodeCallError == .timedOut, "a call without an answer")
  try await notes.expect("cancelled")
}
