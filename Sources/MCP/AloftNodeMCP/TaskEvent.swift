internal import AloftMCPCore
internal import AloftNode

/// What a task's session publishes, for those who follow the task.
struct TaskEvent: Sendable, Equatable {
  enum Kind: String, Sendable {
    /// The tool has reported progress.
    case step
    /// The tool has written into its client's log.
    case log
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
  /// The level and text of a log message.
  var level: String?
  var text: String?
  /// Whether the message was made of the numbers, because the tool gave none.
  var isUnnamed: Bool = false
  /// Steps and log messages before this one, as they were stored below format 4.
  var earlier: [TaskEvent] = []
  var time = WallClock.text

  init(_ kind: Kind, progress: Double? = nil, message: String? = nil) {
    self.kind = kind
    self.progress = progress
    self.message = message.map { String($0.prefix(Self.messageMax)) }
  }

  init?(_ bytes: [UInt8]) {
    guard let event = try? JSONScanner.check(bytes) else { return nil }
    self.init(event)
  }

  private init?(_ event: JSONText) {
    guard let kind = event["kind"]?.string else { return nil }
    // A kind of a later version changes nothing that this one knows of.
    self.kind = Kind(rawValue: kind) ?? .questions
    progress = event["progress"]?.number
    total = event["total"]?.number
    question = event["question"]?.string
    message = event["message"]?.string
    (level, text) = (event["level"]?.string, event["text"]?.string)
    isUnnamed = event["unnamed"] != nil
    earlier = event["earlier"]?.elements.compactMap { TaskEvent($0) } ?? []
    time = event["time"]?.string ?? ""
  }

  var bytes: [UInt8] { json.bytes }

  private var json: JSON {
    JSON.members(
      ("kind", kind.rawValue.json), ("progress", progress.map(JSON.number)),
      ("total", total.map(JSON.number)), ("question", question?.json),
      ("message", message?.json), ("time", time.json), ("level", level?.json), ("text", text?.json),
      ("unnamed", isUnnamed ? .boolean(true) : .none))
  }
}

extension Session {
  /// The newest event of a task.
  func lastEvent(before next: UInt64? = nil) async throws -> TaskEvent? {
    var next = next
    if next == nil { next = try await read().nextEvent }
    guard let next, next > 1 else { return nil }
    return try await events(from: next - 1, max: 1).events.first.flatMap { TaskEvent($0) }
  }

  /// Those who follow the task hear that it has ended. Two nodes may do this at the same time.
  func announceEnd() async throws {
    let last: TaskEvent? = try await lastEvent()
    if last?.kind == .end { return }
    let event = TaskEvent(.end, progress: last?.progress, message: last?.message)
    do { try await publish([event], key: 1, expected: nil) } catch let failure as SessionFailure
      where failure.code == .limit
    {
      // Its principal has no room, and the end matters more than the steps.
      try await acknowledge(through: read().nextEvent - 1)
      try await publish([event], key: 1, expected: nil)
    }
  }

  /// Adds events to the task's history, once for this key.
  func publish(_ events: [TaskEvent], key: UInt64, expected: UInt64?) async throws {
    try await publishToHistory(events.map(\.bytes), key: key, expected: expected)
  }
}
