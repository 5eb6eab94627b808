import AloftCluster
import AloftEngine
import AloftNodeSim
import AloftSession
import Testing

/// An entity that obeys the words of a message, and replies with its state:
///
/// - `+TEXT` appends to its state, `pad` appends 300 KB, `clear` deletes it, and `fail` throws.
/// - `reset` empties its state, and keeps its timers.
/// - `long` has the reply filled to 1,000 bytes.
/// - `NAME<WORDS`, `NAME@MS<WORDS` and `NAME*TIMES<WORDS` send words, which commas separate.
/// - `again` sends the message to `a` again, in two seconds.
/// - `NAME@MS#ID<WORDS` gives the timer an ID, and `-ID` cancels it.
/// - `!TEXT` publishes to the topic `t`, and `?TEXT` is an effect with three attempts of a second.
///   Its result is appended to the state, but that of `wide` leads to the effect `n`, that of
///   `>TEXT` to the effect `TEXT`, and that of `odd` throws. `stuck` has a minute for each attempt.
///   An effect's text is its concurrency group.
struct EntityNotebook: PureEntity {
  var state: [UInt8]

  mutating func handle(_ message: [UInt8], _ sending: inout Sending) throws -> [UInt8] {
    if let result = EffectResult(message) {
      let effect = String(decoding: result.effect, as: UTF8.self)
      if effect == "odd" { throw EntityError(.thrown, "an odd result") }
      if effect == "wide" || effect.hasPrefix(">") {
        try act(on: effect == "wide" ? "?n" : "?\(effect.dropFirst())", &sending)
        return []
      }
      state += (try? result.outcome.get()) ?? Array("failed".utf8)
      return []
    }
    var length: Int = 0
    for word in String(decoding: message, as: UTF8.self).split(separator: " ") {
      let parts: [Substring] = word.split(separator: "<", maxSplits: 1)
      if parts.count == 2 {
        let body = String(parts[1].map { $0 == "," && !parts[1].contains("<") ? " " : $0 })
        try send(Array(body.utf8), to: parts[0], &sending)
      }
      if parts.count == 1 { try act(on: word, &sending) }
      if word == "again" { try send(message, to: "a@2000", &sending) }
      if word.hasPrefix("+") { state += word.utf8.dropFirst() }
      if word == "pad" { state += Array(repeating: 46, count: 300_000) }
      if word == "clear" {
        state = []
        sending.cancelOwnTimers()
      }
      if word == "reset" { state = [] }
      if word == "long" { length = 1_000 }
      if word == "fail" { throw EntityError(.thrown, "on purpose") }
    }
    return state.prefix(100) + Array(repeating: 46, count: max(0, length - state.count))
  }

  private func act(on word: Substring, _ sending: inout Sending) throws {
    let rest = String(word.dropFirst())
    let retry = EffectRetry(
      attempts: 3, timeLimit: .seconds(rest == "stuck" ? 60 : 1), pause: .seconds(20))
    let labels = EffectLabels(type: "Note", group: rest, caseName: rest)
    switch word.first {
    case "-": try sending.send(OutgoingMessage(cancelling: rest))
    case "!": try sending.send(OutgoingMessage(event: Array(rest.utf8), topic: "t"))
    case "?":
      try sending.send(OutgoingMessage(effect: Array(rest.utf8), retry: retry, labels: labels))
    default: break
    }
  }

  private func send(_ body: [UInt8], to whole: Substring, _ sending: inout Sending) throws {
    let address: Substring = whole.prefix { $0 != "#" }
    let id: String? = whole.split(separator: "#").dropFirst().first.map(String.init)
    func number(after sign: Character) -> UInt64? {
      address.split(separator: sign).dropFirst().first.flatMap { UInt64($0) }
    }
    let name = try EntityName(kind: "k", name: String(address.prefix { $0 != "@" && $0 != "*" }))
    for _ in 0..<(number(after: "*") ?? 1) {
      try sending.send(OutgoingMessage(to: name, body, delayMs: number(after: "@") ?? 0, id: id))
    }
  }
}

extension EntityScene {
  /// Hosts notebooks, whose steps share commits or else are single.
  func hostNotebooks(
    sharing: Bool, intercept: @escaping (String, SimHost) -> Bool = { _, _ in false }
  ) {
    if sharing {
      makeBehavior = { BatchBehavior($0) { EntityNotebook(state: $1) } }
    }
    host { step, worker, host in
      guard case .call(let message) = step else { return worker.finish(.success([])) }
      if intercept(String(decoding: message, as: UTF8.self), host) { return }
      var (notebook, sending) = (EntityNotebook(state: worker.state), Sending())
      do {
        let reply: [UInt8] = try notebook.handle(message, &sending)
        if notebook.state != worker.state { try worker.save(notebook.state) }
        for each in sending.messages { try worker.send(each) }
        worker.finish(.success(reply))
      } catch {
        worker.finish(.failure(error as? EntityError ?? EntityError(.thrown, "\(error)")))
      }
    }
  }

  func text(of name: String) throws -> String {
    String(decoding: try describe(name)?.state ?? [], as: UTF8.self)
  }

  /// As the first node has it.
  func storedRecord(of name: String) throws -> [UInt8] {
    let sessions: ClusterSessions = try #require(sim.hosts[0].node).sessions
    let id: SessionID = try #require(sessions.keys).id(named: [0xFF, 107, 0xFF] + name.utf8)
    let principal = Principal(high: UInt64(id.place & 63), low: 0x656E_7469_7469_6573)
    return sessions.store.state(try #require(sessions.store.read(id, by: principal).ref))
  }

  /// The entries that the first node has applied.
  var entryCount: UInt64 { sim.hosts[0].node?.sessions.store.appliedIndex ?? 0 }
}
