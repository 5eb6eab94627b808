import AloftMembership
import AloftSession

/// A node's part in the delivery of entities' messages. Used on its home loop only.
///
/// A sender only gives notice, and the receiver pulls (``EntityInbox``). A notice may be lost or
/// repeated: the scan of ``EntityAlarms`` gives it again while a message is due.
final class MessageDelivery {
  private struct Notice: Hashable {
    /// Nil if the entity is to see to its own effects and events.
    let sender: EntityName?
    let receiver: EntityName
    let id: SessionID
  }

  /// Of a notice and of a fetch. Neither waits for a handler.
  private static var limitMs: UInt32 { 5_000 }
  /// Of those that wait here, and of those under way to other nodes. The scan fills an eighth.
  private static var noticesMax: Int { 16_384 }
  private static var fetchesMax: Int { 256 }
  /// The scan rests so long when another node has no room for a notice.
  private static var restNs: UInt64 { 20_000_000 }

  var handledCount: UInt64 = 0
  var failureCount: UInt64 = 0
  private unowned let host: EntityHost
  private var notices: ChunkedQueue<Notice> = .init()
  private var noticed: Set<Notice> = []
  private var sentCount: Int = 0
  private var fetchCount: Int = 0
  private var restsUntil: UInt64 = 0
  private var isScheduled: Bool = false

  init(for host: EntityHost) { self.host = host }

  /// Whether the scan may go on.
  func hasRoom(now: UInt64) -> Bool {
    max(notices.count, sentCount) < Self.noticesMax / 8 && now >= restsUntil
  }

  // MARK: At the sender

  /// Tells the receivers of the messages that are due, and the sender of its effects and events.
  func announce(
    _ messages: [EntityOutbox.Message], of sender: EntityName, _ id: SessionID, nowMs: UInt64
  ) {
    var told: Set<EntityName> = []
    let bytes: [UInt8] = ByteWriter.array(capacity: 256) { sender.write(to: &$0) }
    for message in messages {
      guard message.dueMs <= nowMs, sentCount < Self.noticesMax else { return }
      guard told.insert(message.sent.receiver).inserted else { continue }
      guard message.sent.role == .message else {
        addDispatch(of: sender, id)
        continue
      }
      sentCount += 1
      start(.notify, message.sent.receiver, bytes) { [self] answer in
        sentCount -= 1
        guard case .failure(let error) = answer else { return }
        if error.code == .busy { restsUntil = host.scheduler.now() + Self.restNs }
        guard error.code == .unhosted || error.code == .weaker else { return }
        host.failures.remember(error.text, of: message.number, at: sender)
        host.failures.noteWait(
          "its message \(message.number) to \(message.sent.receiver)", of: sender,
          sinceMs: message.dueMs, for: error)
      }
    }
  }

  func addDispatch(of entity: EntityName, _ id: SessionID) { add(from: nil, to: entity, id) }

  /// Has the receivers of the messages that are due end their pauses.
  func resume(_ messages: [EntityOutbox.Message], of sender: EntityName, nowMs: UInt64) {
    var told: Set<EntityName> = []
    let bytes: [UInt8] = ByteWriter.array(capacity: 256) { sender.write(to: &$0) }
    for message in messages where message.dueMs <= nowMs && message.sent.role == .message {
      if told.insert(message.sent.receiver).inserted {
        start(.resume, message.sent.receiver, bytes) { _ in }
      }
    }
  }

  // MARK: At the receiver

  /// The sender's owner keeps why its message has failed, for those who ask.
  func tell(_ sender: EntityName, _ reason: String, of number: UInt64) {
    guard sentCount < Self.noticesMax else { return }
    let bytes: [UInt8] = ByteWriter.array(capacity: 512) { writer in
      writer.put(number)
      writer.put(counted: Array(OutgoingMessage.shortened(reason).utf8))
    }
    sentCount += 1
    start(.noteFailure, sender, bytes) { [self] _ in sentCount -= 1 }
  }

  /// The entity is to pull from the sender. Returns false if too many wait to do so.
  @discardableResult
  func add(from sender: EntityName?, to receiver: EntityName, _ id: SessionID) -> Bool {
    guard notices.count < Self.noticesMax else { return false }
    let notice = Notice(sender: sender, receiver: receiver, id: id)
    if noticed.insert(notice).inserted { notices.append(notice) }
    schedule()
    return true
  }

  /// Some notices may be able to go on.
  func schedule() {
    guard !isScheduled, !notices.isEmpty else { return }
    isScheduled = true
    host.scheduler.after(milliseconds: 0) { [self] in
      isScheduled = false
      advance()
    }
  }

  /// Begins pulls, as far as the node has room for their steps.
  func advance() {
    var hasRoom: Bool { fetchCount < Self.fetchesMax && host.alarms.hasRoom(host.writes) }
    guard !notices.isEmpty else { return }
    host.visit(countMax: notices.count) { _ in
      guard hasRoom, let notice: Notice = notices.popFirst() else { return false }
      noticed.remove(notice)
      guard host.drainingSince == nil, notice.id.slot.map(host.owner.isReady) == true else {
        return true
      }
      let entity: Activation = host.activate(notice.id, notice.receiver)
      if let sender: EntityName = notice.sender {
        entity.pull(from: sender)
      } else {
        entity.dispatch()
      }
      return true
    }
    if notices.isEmpty { noticed = [] } else if hasRoom { host.scheduleWork() }
  }

  /// Acknowledges the sender's messages up to `position`, and gets the next ones when the sender
  /// has stored that. They are nil after a failure.
  func fetch(
    from sender: EntityName, for receiver: EntityName, after position: EntityOutbox.Position?,
    _ done: @escaping ([FetchedMessage]?) -> Void
  ) {
    let bytes: [UInt8] = ByteWriter.array(capacity: 288) { writer in
      receiver.write(to: &writer)
      position?.write(to: &writer)
    }
    fetchCount += 1
    start(.fetch, sender, bytes) { [self] answer in
      fetchCount -= 1
      done(try? FetchedMessage.all(in: answer.get()))
      schedule()
    }
  }

  /// `done` isn't called after the node's end.
  private func start(
    _ operation: EntityOperation, _ name: EntityName, _ bytes: [UInt8],
    _ done: @escaping (EntityAnswer) -> Void
  ) {
    let scheduler: SessionScheduler = host.scheduler
    let call = EntityCall(operation, name, bytes, deadline: scheduler.deadline(inMs: Self.limitMs))
    host.calls.start(call) { if !scheduler.hasStopped { done($0) } }
  }
}

/// A message on its way from an outbox to the handler of its receiver.
struct FetchedMessage {
  /// As many as one step may handle.
  private static var countMax: Int { EntityBatch.countMax }

  let position: EntityOutbox.Position
  let body: [UInt8]
  let cause: CauseID?

  /// The answer to a fetch: the receiver's first messages that are due.
  static func bytes(of outbox: EntityOutbox, for receiver: EntityName, nowMs: UInt64) -> [UInt8] {
    var writer = ByteWriter()
    var count: Int = 0
    for message in outbox.messages {
      guard message.dueMs <= nowMs, count < countMax, writer.count < OutgoingMessage.bytesMax else {
        break
      }
      guard message.sent.receiver == receiver else { continue }
      count += 1
      EntityOutbox.Position(
        life: outbox.life, horizon: outbox.nextNumber, dueMs: message.dueMs, number: message.number
      ).write(to: &writer)
      CauseID.write(message.sent.cause, message.sent.body, to: &writer)
    }
    return writer.take()
  }

  static func all(in bytes: [UInt8]) throws(MalformedBytes) -> [FetchedMessage] {
    try ByteReader.read(bytes) { reader throws(MalformedBytes) in
      var all: [FetchedMessage] = []
      while reader.remaining > 0 {
        let position = try EntityOutbox.Position(&reader)
        guard let (cause, body) = try CauseID.read(&reader) else { throw MalformedBytes() }
        all.append(FetchedMessage(position: position, body: body, cause: cause))
      }
      return all
    }
  }
}
