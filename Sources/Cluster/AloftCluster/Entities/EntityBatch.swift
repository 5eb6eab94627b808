/// The calls and messages of one step, which share its commit. A kind that shares no commits has a
/// batch for each message, and none for its calls.
final class EntityBatch {
  /// The large cases are indirect, so that a call is cheap to copy.
  private enum Item {
    case call(EntityRequest)
    /// The index is that of its pull.
    indirect case message(BatchInput.Item, pull: Int)
    /// An effect's result that isn't stored. The item has the number of the effect.
    indirect case result(BatchInput.Item)
  }

  /// The record keeps the replies of so many calls.
  static var countMax: Int { EntityReceipts.countMax }

  /// The first of its calls' deadlines.
  @safe @exclusivity(unchecked) private(set) var deadline: UInt64 = .max
  private let name: EntityName
  @safe @exclusivity(unchecked) private var items: [Item] = []
  @safe @exclusivity(unchecked) private var pulls: [MessagePull] = []
  @safe @exclusivity(unchecked) private var keys: Set<UInt64> = []
  /// By item, once the handler has run. Nil for those that it hasn't begun.
  @safe @exclusivity(unchecked) private var answers: [EntityAnswer?] = []

  /// The numbers of the effects whose results it has taken.
  @safe @exclusivity(unchecked) private var effects: [UInt64] = []

  var count: Int { items.count }
  var hasMessages: Bool { !pulls.isEmpty || !effects.isEmpty }

  var calls: [EntityRequest] {
    items.compactMap { if case .call(let request) = $0 { request } else { nil } }
  }

  init(of name: EntityName) { self.name = name }

  var inputs: [BatchInput.Item] {
    items.map { item in
      switch item {
      case .call(let request): BatchInput.Item(bytes: request.message)
      case .message(let input, _), .result(let input): input
      }
    }
  }

  /// A repetition has to wait until the first call's receipt is stored.
  func hasKey(of request: EntityRequest) -> Bool { request.key != 0 && keys.contains(request.key) }

  func add(_ request: EntityRequest) {
    if request.key != 0 { keys.insert(request.key) }
    deadline = min(deadline, request.deadline)
    items.append(.call(request))
  }

  func add(_ messages: [BatchInput.Item], of pull: MessagePull) {
    for var input in messages {
      input.sender = pulls.count
      items.append(.message(input, pull: pulls.count))
    }
    pulls.append(pull)
  }

  func add(result: BatchInput.Item) {
    var input: BatchInput.Item = result
    // Each result counts as a sender of its own, so that its failure holds up no other.
    input.sender = -1 - effects.count
    items.append(.result(input))
    effects.append(input.number)
  }

  /// By the number of each effect: the answer to its result, or nil if the handler hasn't begun it.
  var results: [(effect: UInt64, answer: EntityAnswer?)] {
    if effects.isEmpty { return [] }
    var given: [UInt64: EntityAnswer] = [:]
    for case (.result(let input), let answer?) in zip(items, answers) {
      given[input.number] = answer
    }
    return effects.map { ($0, given[$0]) }
  }

  /// Returns the calls that haven't run, which leave the batch. `served` gets the others.
  func note(_ given: [EntityAnswer?], served: (EntityRequest) -> Void) -> [EntityRequest] {
    assert(given.count == items.count && answers.isEmpty)
    var left: [EntityRequest] = []
    let all: [Item] = items
    items = []
    for (item, answer) in zip(all, given) {
      var kept: Item = item
      if case .call(var request) = item {
        if answer == nil { left.append(request) } else { served(request) }
        request.ticket = nil
        kept = .call(request)
      }
      guard answer != nil else { continue }
      items.append(kept)
      answers.append(answer)
    }
    return left
  }

  /// Whether it has something to store, even if the handler has changed nothing.
  var needsWrite: Bool {
    zip(items, answers).contains { item, answer in
      guard case .success = answer else { return false }
      if case .call(let request) = item { return request.key != 0 }
      return true
    }
  }

  /// By pull: the number of messages that have succeeded, and the error of the next one.
  private var progress: [(handled: Int, error: EntityError?)] {
    var all: [(handled: Int, error: EntityError?)] = pulls.map { _ in (0, nil) }
    for case (.message(_, let pull), let answer?) in zip(items, answers) {
      if case .failure(let error) = answer {
        all[pull].error = error
      } else {
        all[pull].handled += 1
      }
    }
    return all
  }

  /// Adds the receipts and the cursors, and removes the entity's messages to itself, and the
  /// effects whose results it has handled.
  func store(in record: inout EntityRecord, nowMs: UInt64) {
    for case (.call(let request), .success(let reply)) in zip(items, answers) where request.key != 0
    {
      record.receipts.add(
        key: request.key, fingerprint: request.fingerprint, reply: reply, nowMs: nowMs)
    }
    if !effects.isEmpty {
      var ended: Set<UInt64> = []
      for case (let effect, .success?) in results { ended.insert(effect) }
      record.outbox.removeAll { ended.contains($0.number) }
    }
    for (pull, done) in zip(pulls, progress) where done.handled > 0 {
      let cursor: EntityRecord.Cursor = pull.cursor(after: done.handled)
      record[pull.sender] = cursor
      guard pull.sender == name, let position: EntityOutbox.Position = cursor.position else {
        continue
      }
      record.outbox.removeAll(where: record.outbox.isHandled(by: name, at: position))
    }
  }

  /// The pull of the one message that a kind without shared commits handles.
  var solePull: MessagePull? { pulls.first }

  /// Its changes are stored, or with an error they may not be.
  func finish(
    _ error: EntityError?, call: (EntityRequest, EntityAnswer) -> Void,
    pull: (MessagePull, _ handled: Int, EntityError?) -> Void
  ) {
    for (each, done) in zip(pulls, progress) {
      pull(each, error == nil ? done.handled : 0, error ?? done.error)
    }
    for case (let index, .call(let request)) in items.enumerated() {
      call(request, error.map { .failure($0) } ?? answers[index] ?? .failure(.lost))
    }
  }
}
