internal import AloftAtomics
internal import AloftMCPCore

/// A task as its session's state keeps it: JSON, which later versions may add members to.
struct TaskRecord: Sendable {
  /// How the states of tasks begin, as opposed to those of other sessions.
  private static let mark = Array(#"{"aloft-mcp-task":1,"#.utf8)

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
  /// How often the call was begun, and which run counts: one that finds another name here has been
  /// replaced.
  var runs = 0
  var run = ""
  var runner = NodeIncarnation()
  /// Milliseconds that earlier runs have taken.
  var spentMs = 0
  /// What the tool has saved, and how many questions it had asked by then.
  var saved: JSONText?
  var askedBefore = 0
  /// Forms without an answer, and the answers to others, by the question's name.
  var questions: [(name: String, value: JSONText)] = []
  var answers: [(name: String, value: JSONText)] = []
  var outcome: TaskView.Outcome?

  init(_ call: Request, _ options: TaskOptions, of principal: String?) throws {
    self.call = try JSONScanner.check(call.json.bytes)
    self.principal = principal
    created = WallClock.text
    updated = created
    lifetimeMs = Int(options.lifetime.milliseconds)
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
    (runs, run) = (number("runs"), text("run"))
    runner = NodeIncarnation(node: number("node"), incarnation: number("incarnation"))
    spentMs = number("spentMs")
    saved = members["saved"]
    askedBefore = number("askedBefore")
    questions = members["questions"]?.members ?? []
    answers = members["answers"]?.members ?? []
    if let result = members["result"] {
      outcome = .completed(.text(result))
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
      case .completed(let result): ("result", result)
      case .failed(let error): ("error", error)
      case .cancelled: ("cancelled", true)
      case nil: ("", nil)
      }
    return JSON.members(
      ("aloft-mcp-task", 1), ("call", call.map(JSON.text)), ("principal", principal?.json),
      ("client", client.map(JSON.text)),
      ("created", created.json), ("updated", updated.json), ("lifetimeMs", .integer(lifetimeMs)),
      ("pollMs", .integer(pollMs)), ("runs", .integer(runs)), ("run", run.json),
      ("node", .integer(runner.node)), ("incarnation", .integer(runner.incarnation)),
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
    (call, saved, questions, answers) = (nil, nil, [], [])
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

/// What a task's session publishes, for those who follow the task.
struct TaskEvent: Sendable, Equatable {
  enum Kind: String, Sendable {
    /// The tool has reported progress.
    case step
    /// Questions were asked or answered: the record says which are open.
    case questions
    /// A question isn't asked any more.
    case withdrawal
    /// The record says how it has ended. Nothing follows.
    case end
  }

  /// Longer messages are cut: they are for a line on a screen.
  private static let messageMax = 1_000

  var kind: Kind
  /// The greatest value that was reported so far.
  var progress: Double?
  /// What the progress is measured by, if the tool knows it.
  var total: Double?
  var message: String?
  /// The question that was asked or withdrawn.
  var question: String?
  var time = WallClock.text

  init(_ kind: Kind, progress: Double? = nil, message: String? = nil) {
    self.kind = kind
    self.progress = progress
    self.message = message.map { String($0.prefix(Self.messageMax)) }
  }

  init?(_ bytes: [UInt8]) {
    guard let event = try? JSONScanner.check(bytes), let kind = event["kind"]?.string else {
      return nil
    }
    // A kind of a later version changes nothing that this one knows of.
    self.kind = Kind(rawValue: kind) ?? .questions
    progress = event["progress"]?.number
    total = event["total"]?.number
    question = event["question"]?.string
    message = event["message"]?.string
    time = event["time"]?.string ?? ""
  }

  var bytes: [UInt8] {
    JSON.members(
      ("kind", kind.rawValue.json), ("progress", progress.map(JSON.number)),
      ("total", total.map(JSON.number)), ("question", question?.json),
      ("message", message?.json), ("time", time.json)
    ).bytes
  }
}

extension TaskOptions {
  /// How long a task can be asked for at least, from its beginning.
  var lifetime: Duration { timeLimit.clampedToClock + keptFor.clampedToClock }
}
