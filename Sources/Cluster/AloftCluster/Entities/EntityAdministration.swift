import AloftAtomics
import AloftEngine
package import AloftMembership
import AloftSession

/// What is stored of an entity.
public struct EntityDescription: Hashable, Sendable {
  /// A message that it has sent, and whose receiver hasn't acknowledged it yet; or events or an
  /// effect.
  public struct Message: Hashable, Sendable {
    /// What something in an outbox is.
    public enum Role: String, Hashable, Sendable {
      /// For an entity. The result of an effect is one, too.
      case message
      /// Its `name` is that of their topic, and its `bytes` have a line for each.
      case events
      /// Its `name` is the effect's ID. Its `id` changes with each attempt.
      case effect
    }

    /// Identifies it in this outbox, and in the reports of its failures.
    public let id: UInt64
    /// What it is.
    public let role: Role
    /// The kind of its receiver; empty unless it is a message.
    public let kind: String
    /// The name of its receiver.
    public let name: String
    /// What was sent.
    public let bytes: [UInt8]
    /// The time until it is due, which is negative afterwards.
    public let dueIn: Duration
    /// The ID that its sender has given to this timer.
    public let timerID: String?
    /// Why its last attempt has failed. That of a message is lost when the sender's node stops,
    /// until the next failure.
    public let lastError: String?

    fileprivate init(_ stored: EntityOutbox.Message, dueIn: Duration) {
      let sent: OutgoingMessage = stored.sent
      (id, self.dueIn, timerID, lastError) = (stored.number, dueIn, sent.timerID, sent.error)
      (role, kind, name, bytes) =
        switch sent.role {
        case .events: (.events, "", sent.topic, Array(sent.events.joined(separator: [10])))
        case .effect: (.effect, "", sent.id ?? "", sent.body)
        case .message, .cancellation:
          (.message, sent.receiver.kindName, sent.receiver.name, sent.body)
        }
    }
  }

  /// What it has saved.
  public let state: [UInt8]
  /// The time until its alarm, which is negative if that is overdue; nil if it has none.
  public let alarmIn: Duration?
  /// Its messages, in the order in which they are due.
  public let outbox: [Message]
  /// The number of senders of which it remembers a message, so as not to handle that twice.
  public let senderCount: Int

  package init(_ reader: inout ByteReader) throws(MalformedBytes) {
    let nowMs: UInt64 = try reader.long()
    func left(_ ms: UInt64) -> Duration {
      let isAhead: Bool = ms >= nowMs
      return .milliseconds(isAhead ? ms.saturatingMinus(nowMs) : nowMs.saturatingMinus(ms))
        * (isAhead ? 1 : -1)
    }
    let record = unsafe try EntityRecord(reader.rest())
    (state, alarmIn, senderCount) = (record.state, record.alarmMs.map(left), record.senders.count)
    outbox = record.outbox.messages.map { Message($0, dueIn: left($0.dueMs)) }
  }
}

/// Lists, reads and removes entities without their handlers, from any node. Each request waits
/// through a failover. Used on the node's home loop only.
package struct EntityAdministration {
  /// Called once, possibly at once.
  package typealias Done<Value> = (Result<Value, EntityError>) -> Void

  /// Of each request to an owner.
  private static var limitMs: UInt32 { 10_000 }

  private let host: EntityHost

  package init(_ host: EntityHost) { self.host = host }

  package func describe(_ name: EntityName, _ done: @escaping Done<EntityDescription?>) {
    ask(.describe, name, [], done) { reader throws(MalformedBytes) in
      reader.remaining == 0 ? nil : try EntityDescription(&reader)
    }
  }

  /// Removes the entity, or with a number that message of its outbox. Tells whether it was there.
  package func remove(_ name: EntityName, message: UInt64?, _ done: @escaping Done<Bool>) {
    let bytes: [UInt8] = ByteWriter.array(capacity: 8) { $0.put(message ?? 0) }
    ask(message == nil ? .remove : .removeMessage, name, bytes, done) {
      reader throws(MalformedBytes) in try reader.byte() != 0
    }
  }

  /// Ends the pauses of the entity's alarm and of all in its outbox. Tells whether it is there.
  package func retry(_ name: EntityName, _ done: @escaping Done<Bool>) {
    ask(.retry, name, [], done) { reader throws(MalformedBytes) in try reader.byte() != 0 }
  }

  /// Passes the entities of a kind, or for nil those of all kinds, some at a time.
  package func list(
    kind: String?, _ page: @escaping ([EntityName]) -> Void, _ done: @escaping Done<Void>
  ) {
    list(from: EntityListCursor(kind: kind), page, done)
  }

  package func list(
    from cursor: EntityListCursor, _ page: @escaping ([EntityName]) -> Void,
    _ done: @escaping Done<Void>
  ) {
    readPage(at: cursor) { result in
      guard case .success(let (names, rest)) = result else { return done(result.map { _ in }) }
      page(names)
      guard let rest else { return done(.success(())) }
      // This also runs after the node's end, which then is the answer.
      nonisolated(unsafe) let next: () -> Void = { list(from: rest, page, done) }
      host.scheduler.loop.scheduler.endTurnEarly()
      host.scheduler.loop.executeSurely { unsafe next() }
    }
  }

  /// The next entities of a list, of one owner.
  package func readPage(at cursor: EntityListCursor, _ done: @escaping Done<EntityListCursor.Page>)
  {
    do {
      if let kind: String = cursor.kind { try EntityName.check(kind: kind) }
    } catch {
      return done(.failure(error))
    }
    let (kind, slots): ([UInt8], [UInt16]) = (Array((cursor.kind ?? "").utf8), cursor.slots)
    func server(_ slot: UInt16) -> NodeID? {
      host.owner.server(of: SessionID(high: 0, low: 0, slot: Slot(rawValue: slot)))
    }
    let isFiltered: Bool = cursor.isOverdue || !cursor.prefix.isEmpty
    let first: UInt16 = slots[0]
    let owner: NodeID? = server(first)
    let asked: [UInt16] = Array(slots.lazy.filter { server($0) == owner }.prefix(1_024))
    let bytes: [UInt8] = ByteWriter.array(capacity: 64 + 2 * asked.count) { writer in
      if isFiltered {
        writer.put(UInt8(cursor.isOverdue ? 1 : 0))
        writer.put(counted: Array(cursor.prefix.utf8.prefix(255)))
      }
      writer.put(UInt8(kind.count))
      writer.put(raw: kind)
      for slot in asked { writer.put(slot) }
    }
    let goOn: Done<(count: Int, names: [EntityName])> = { result in
      done(result.map { ($0.names, cursor.after(asked.prefix($0.count))) })
    }
    ask(isFiltered ? .find : .list, EntityName(bytes: []), at: Slot(rawValue: first), bytes, goOn) {
      reader throws(MalformedBytes) in
      let count = Int(try reader.short())
      var names: [EntityName] = []
      while reader.remaining > 0 { names.append(try EntityName(&reader)) }
      return (count, names)
    }
  }

  private func ask<Value>(
    _ operation: EntityOperation, _ name: EntityName, at slot: Slot? = nil, _ bytes: [UInt8],
    _ done: @escaping Done<Value>,
    read: @escaping (inout ByteReader) throws(MalformedBytes) -> Value
  ) {
    let deadline: UInt64 = host.scheduler.deadline(inMs: Self.limitMs)
    host.calls.start(EntityCall(operation, name, at: slot, bytes, deadline: deadline)) { answer in
      done(
        answer.flatMap { bytes in
          Result { try ByteReader.read(bytes, read) }.mapError { _ in .malformed }
        })
    }
  }
}
