internal import AloftAtomics
internal import AloftMCPCore

/// A task as its session's state keeps it: JSON, which later versions may add members to. Earlier
/// versions drop those when they write it.
struct TaskRecord: Sendable {
  /// How the states of tasks begin, as opposed to those of other sessions.
  private static let mark = Array(#"{"aloft-mcp-task":1,"#.utf8)

  /// The largest state of a session.
  static let bytesMax: Int = 1 << 20

  static func isTask(_ state: [UInt8]) -> Bool { state.starts(with: mark) }

  /// The call as it came; nil once it has ended.
  var call: JSONText?
  var principal: String?
  /// What a client with a handshake needs for its answer: the request's id, its progress token, and
  /// the client's capabilities. Nil for a task.
  var client: JSONText?
  var created: String
  var updated: String
  var lifetimeMs: Int
  var pollMs: Int
  var limitMs: Int?
  var runs: RunRecord = RunRecord()
  /// Milliseconds that earlier runs have taken, which is what counts in records of format 1.
  var spentMs = 0
  /// What the tool has saved, and how many questions it had asked by then.
  var saved: JSONText?
  var askedBefore = 0
  /// Forms without an answer, and the answers to others, by the question's name.
  var questions: [(name: String, value: JSONText)] = []
  var answers: [(name: String, value: JSONText)] = []
  /// What was asked since the last save, and the greatest number of a question.
  var digests: [(name: String, digest: String)] = []
  var asked: Int = 0
  var outcome: TaskView.Outcome?

  init(_ call: Request, _ options: TaskOptions, of principal: String?) throws {
    self.call = try JSONScanner.check(call.json.bytes)
    self.principal = principal
    created = WallClock.text
    updated = created
    lifetimeMs = Int(options.lifetime.milliseconds)
    limitMs = Int(options.timeLimit.clampedToClock.milliseconds)
    pollMs = Int(clamping: options.pollInterval.milliseconds)
  }

  /// Nil for what is no task, or has a form that this version can't read.
  init?(_ state: [UInt8]) {
    guard Self.isTask(state), let all = try? JSONScanner.check(state) else { return nil }
    let members = Dictionary(all.members.map { ($0.name, $0.value) }) { first, _ in first }
    func number(_ name: String) -> Int { members[name]?.integer ?? 0 }
    func text(_ name: String) -> String { members[name]?.string ?? "" }
    call = members["call"]
    principal = members["principal"]?.string
    client = members["client"]
    (created, updated) = (text("created"), text("updated"))
    (lifetimeMs, pollMs) = (number("lifetimeMs"), number("pollMs"))
    limitMs = members["limitMs"]?.integer
    runs = RunRecord(
      count: number("runs"), name: text("run"),
      runner: NodeIncarnation(node: number("node"), incarnation: number("incarnation")),
      isResumable: members["resumable"]?.boolean, losses: number("losses"),
      lostAge: number("lostAgeMs"), begun: number("begunMs"))
    asked = number("asked")
    digests = members["digests"]?.members.map { ($0.name, $0.value.string ?? "") } ?? []
    spentMs = number("spentMs")
    saved = members["saved"]
    askedBefore = number("askedBefore")
    questions = members["questions"]?.members ?? []
    answers = members["answers"]?.members ?? []
    if let result = members["result"] {
      outcome = .completed(StoredResult.expand(result))
    } else if let error = members["error"] {
      outcome = .failed(.text(error))
    } else if members["cancelled"] != nil {
      outcome = .cancelled
    }
  }

  var bytes: [UInt8] {
    func object(_ all: [(name: String, value: JSONText)]) -> JSON? {
      all.isEmpty ? nil : .object(all.map { (name: $0.name, value: .text($0.value)) })
    }
    let end: (String, JSON?) =
      switch outcome {
      case .completed(let result): ("result", StoredResult.compact(result))
      case .failed(let error): ("error", error)
      case .cancelled: ("cancelled", true)
      case nil: ("", nil)
      }
    return JSON.members(
      ("aloft-mcp-task", 1), ("call", call.map(JSON.text)), ("principal", principal?.json),
      ("client", client.map(JSON.text)),
      ("created", created.json), ("updated", updated.json), ("lifetimeMs", .integer(lifetimeMs)),
      ("pollMs", .integer(pollMs)), ("runs", .integer(runs.count)), ("run", runs.name.json),
      ("node", .integer(runs.runner.node)), ("incarnation", .integer(runs.runner.incarnation)),
      ("limitMs", limitMs.map(JSON.integer)), ("resumable", runs.isResumable.map(JSON.boolean)),
      ("losses", .integer(runs.losses)), ("lostAgeMs", .integer(runs.lostAge)),
      ("begunMs", .integer(runs.begun)), ("asked", .integer(asked)),
      ("digests", .object(digests.map { (name: $0.name, value: $0.digest.json) })),
      ("spentMs", .integer(spentMs)), ("saved", saved.map(JSON.text)),
      ("askedBefore", .integer(askedBefore)), ("questions", object(questions)),
      ("answers", object(answers)), end
    ).bytes
  }

  /// The first end counts. What only a run needs is forgotten, so that there is room for results.
  mutating func end(_ outcome: TaskView.Outcome) {
    guard self.outcome == nil else { return }
    self.outcome = outcome
    updated = WallClock.text
    (call, saved, questions, answers, digests) = (nil, nil, [], [], [])
  }

  mutating func fail(_ reason: String) { end(.failed(["code": -32603, "message": reason.json])) }

  var request: Request? {
    guard let call, case .request(let request) = try? IncomingMessage(call.json.bytes) else {
      return nil
    }
    return request
  }

  var toolName: String { call?["params"]?["name"]?.string ?? "" }

  /// - Parameter tool: this node's options, for a record without a limit.
  func timeLimitMs(_ tool: TaskOptions?) -> Int {
    limitMs ?? tool.map { Int($0.timeLimit.clampedToClock.milliseconds) } ?? lifetimeMs
  }

  /// The end of its time limit, in milliseconds since 1970.
  func deadline(_ tool: TaskOptions?) -> Int {
    // A record of format 1 has no limit of its own, and counts only the time of runs.
    let start: Int? = limitMs == nil ? nil : WallClock.milliseconds(created)
    return (start ?? WallClock.milliseconds - spentMs) + timeLimitMs(tool)
  }

  func summary(_ id: String) -> ToolServer.RunningTask {
    .init(id: id, tool: toolName, principal: principal, createdAt: created, runs: runs.count)
  }

  /// The task as its client sees it.
  /// - Parameter last: the latest event, which says what the call is doing.
  func view(_ id: String, _ last: TaskEvent?) -> TaskView {
    var view = TaskView(
      id: id, created: created, updated: max(updated, last?.time ?? ""),
      lifetime: .milliseconds(lifetimeMs), pollInterval: .milliseconds(pollMs))
    view.message = last?.message
    view.questions = questions.map { (name: $0.name, value: .text($0.value)) }
    view.outcome = outcome
    return view
  }
}

extension TaskOptions {
  /// How long a task can be asked for at least, from its beginning.
  var lifetime: Duration { timeLimit.clampedToClock + keptFor.clampedToClock }
}
