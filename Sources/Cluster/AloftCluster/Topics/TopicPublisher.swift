import AloftAtomics
import AloftMembership
import AloftSession

/// A node's publishes to one topic. One batch is in flight while the next gathers, so they keep
/// their order whatever has to be repeated.
final class TopicPublisher {
  typealias Answer = (SessionOutcome, TopicCursor?) -> Void

  private struct Waiting {
    let write: TopicWrite
    let byteCount: Int
    let deadline: UInt64
    let age: RequestAge
    /// Nil once it has been answered ahead of its turn.
    var answer: Answer?
  }

  /// A larger publish goes by itself.
  private static let batchBytesMax: Int = 128 << 10

  /// No publish that waits has a deadline before this time.
  private(set) var deadline: UInt64 = .max
  private let spec: TopicSpec
  /// It retains this publisher in turn, until the queue is empty.
  private let topics: NodeTopics
  private let owner: SessionOwner
  private let requests: RequestDispatcher
  private let ticket: TopicBacklog.Ticket
  private var queue = FIFO<Waiting>()
  private var limit: WaitLimit
  /// So many at the front of the queue may be stored already.
  private var sent: Int = 0
  /// The owner takes fewer at a time than the spec suggests if the topic has a shorter history.
  private var batchCountMax: Int = .max
  private var isBusy: Bool = false
  private var isAdvancing: Bool = false

  init(
    _ spec: TopicSpec, _ topics: NodeTopics, _ owner: SessionOwner, _ requests: RequestDispatcher
  ) {
    self.spec = spec
    self.topics = topics
    self.owner = owner
    self.requests = requests
    ticket = topics.backlog.takeTicket()
    limit = WaitLimit(.node, owner.overload)
  }

  var count: Int { queue.count }

  /// - Parameter bytes: what the node has counted for it.
  func add(_ write: TopicWrite, bytes: Int, deadline: UInt64, _ answer: @escaping Answer) {
    self.deadline = min(self.deadline, deadline)
    let age = RequestAge(askedAt: owner.now)
    queue.append(
      Waiting(write: write, byteCount: bytes, deadline: deadline, age: age, answer: answer))
    advance()
  }

  func endOverdue(now: UInt64) {
    var overdue: [(Answer, SessionOutcome)] = []
    deadline = .max
    for index in queue.indices where queue[index].answer != nil {
      guard queue[index].deadline <= now, let answer = queue[index].answer.take() else {
        deadline = min(deadline, queue[index].deadline)
        continue
      }
      let isSent: Bool = index - queue.startIndex < sent
      overdue.append((answer, isSent ? SessionOutcome(.uncertain) : topics.unavailable))
    }
    for (answer, outcome) in overdue { answer(outcome, nil) }
  }

  /// A loop and no recursion, because an answer may come at once.
  private func advance() {
    guard !isAdvancing else { return }
    isAdvancing = true
    while !isBusy, let first = queue.first {
      if first.answer == nil {
        _ = removeFirst()
        continue
      }
      let now: UInt64 = owner.now
      guard limit.admits(first.age, of: .writes(.anyone), deadline: first.deadline, now: now) else {
        removeFirst().answer?(topics.shed(waiting: count), nil)
        continue
      }
      isBusy = true
      topics.whenAvailable(deadline: first.deadline) { [self] keys in
        if let keys { send(keys) } else { finish(failing: 1, topics.unavailable) }
      }
    }
    isAdvancing = false
    guard queue.isEmpty, !isBusy else { return }
    topics.publishers[spec.sessionName] = nil
    topics.backlog.giveBack(ticket)
  }

  private func send(_ keys: SessionKeys) {
    var batch: [EventPublication] = []
    var bytes: Int = 0
    var events: Int = 0
    var deadline: UInt64 = 0
    // A batch that overran the history would be a gap even for the quickest reader.
    let bytesMax: Int = min(Self.batchBytesMax, Int(spec.options.outboxBytesMax) / 8)
    for waiting in queue.prefix(batchCountMax) {
      bytes += waiting.byteCount
      events += waiting.write.events.count
      let fits: Bool = bytes <= bytesMax && events <= spec.options.outboxEventsMax / 8
      guard waiting.answer != nil, fits || batch.isEmpty else { break }
      batch.append(waiting.write.publication(keys, salt: topics.salt, ownKey: requests.newKey))
      deadline = max(deadline, waiting.deadline)
    }
    guard !batch.isEmpty else { return finish() }
    sent = batch.count
    let address: TopicAddress = topics.address(of: spec, keys)
    let request = SessionRequest(
      id: address.id, principal: .anyone, key: requests.newKey(),
      operation: EventPublication.topicWrite(batch))
    let age: RequestAge = queue[queue.startIndex].age
    requests.write(request, deadline: deadline, age: age) { [self, batch] in
      answered($0, to: batch, address, deadline: deadline)
    }
  }

  private func answered(
    _ outcome: SessionOutcome, to batch: [EventPublication], _ address: TopicAddress,
    deadline: UInt64
  ) {
    let count: Int = exchange(&sent, with: 0)
    limit.noteProgress(now: owner.now)
    switch outcome.code {
    case .done, .repeated:
      let receipt: PublicationReceipt = outcome.result.receipt
      guard 1...count ~= receipt.count else {
        return finish(failing: count, SessionOutcome(.uncertain))
      }
      batchCountMax = receipt.count < count ? 2 * receipt.count : max(batchCountMax, 2 * count)
      confirm(batch.prefix(receipt.count), outcome, address)
    case .unknown, .closed:
      topics.create(spec, at: address, deadline: deadline) { [self] refusal in
        if let refusal { finish(failing: count, refusal) } else { finish() }
      }
    // These concern the first one alone, and the others weren't looked at.
    case .tooLarge, .conflict, .exists, .notFields, .malformed: finish(failing: 1, outcome)
    case .uncertain where outcome.reason == .outcomeForgotten: finish(failing: 1, outcome)
    case .busy where outcome.reason == .keysFull || outcome.reason == .statesFull:
      // The others of the batch need no such room, and are sent again.
      for index in queue.indices.prefix(count) {
        let write: TopicWrite = queue[index].write
        guard outcome.reason == .keysFull ? write.hasCallersKey : write.changeBytes > 0 else {
          continue
        }
        let answer: Answer? = queue[index].answer.take()
        answer?(outcome, nil)
      }
      finish()
    default: finish(failing: count, outcome)
    }
  }

  /// Answers the publishes at the front of the queue, which are stored.
  private func confirm(
    _ stored: ArraySlice<EventPublication>, _ outcome: SessionOutcome, _ address: TopicAddress
  ) {
    let epoch: UInt64 = topics.epoch(of: address, version: outcome.version)
    var number: UInt64 = stored.reduce(outcome.result.receipt.lastEvent) {
      $0 &- UInt64($1.events.count)
    }
    var cursors: [TopicCursor] = stored.map { one in
      number &+= UInt64(one.events.count)
      let proof = CursorProof(key: one.key, fingerprint: one.fingerprint, lastEvent: number)
      return TopicCursor(epoch: epoch, number: number, proof: proof)
    }
    let done: [Waiting] = stored.map { _ in removeFirst() }
    let deadline: UInt64 = done.reduce(.max) { min($0, $1.deadline) }
    var missing: Int = 1
    func answerAfterLast() {
      missing -= 1
      guard missing == 0 else { return }
      for (waiting, cursor) in zip(done, cursors) { waiting.answer?(outcome, cursor) }
      finish()
    }
    // The first publish with a caller's key may have had another fingerprint, and so another proof.
    for (index, one) in stored.enumerated()
    where outcome.code == .repeated && done[index].write.hasCallersKey {
      missing += 1
      requests.query(.proof(key: one.key), address.id, .anyone, deadline: deadline) { found, _ in
        let proof: CursorProof? = found.isDone ? found.result.proof : nil
        cursors[index] = TopicCursor(epoch: epoch, number: cursors[index].number, proof: proof)
        answerAfterLast()
      }
    }
    answerAfterLast()
  }

  private func finish(failing count: Int, _ outcome: SessionOutcome) {
    for _ in 0..<count { removeFirst().answer?(outcome, nil) }
    finish()
  }

  private func finish() {
    assert(isBusy && sent == 0)
    isBusy = false
    advance()
  }

  private func removeFirst() -> Waiting {
    guard let first: Waiting = queue.popFirst() else { preconditionFailure("nothing waits") }
    topics.queuedBytes -= first.byteCount
    return first
  }
}
