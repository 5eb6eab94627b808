import AloftAtomics
import AloftMembership
import AloftSession

/// A call to an entity's owner that involves no handler. The numbers are on the wire.
enum EntityOperation: UInt64 {
  /// `[ sender ]`: that sender has a message for the entity.
  case notify = 1
  /// `[ receiver ] [ position, if any ]`, for that receiver's next ``FetchedMessage``s.
  case fetch
  /// The answer is `[ time 8 ] [ record ]`, or empty if there is no such entity.
  case describe
  /// The answer is a byte: whether there was something to remove.
  case remove
  /// `[ number 8 ]`, with the same answer.
  case removeMessage
  /// `[ kind ] [ slots, 2 each ]`. The answer is `[ slots that were read 2 ] [ names ]`.
  case list
  /// `[ overdue only 1 ] [ prefix ]`, and then as for `list`.
  case find
  /// Ends the pauses of all that the entity waits for. The answer is as for `remove`.
  case retry
  /// `[ sender ]`: the entity is to end its pause after that sender's message.
  case resume
  /// `[ number 8 ] [ reason ]`: this message of the entity has failed.
  case noteFailure
  /// `[ digest 8 ]` of a state. The answer is the stored state: see ``StateWaiters``.
  case awaitChange

  /// It isn't repeated, because the scan leads to another one.
  var isOfDelivery: Bool { [.notify, .fetch, .resume, .noteFailure].contains(self) }
  /// It is repeated even if it may have run.
  var isRepeatable: Bool { [.describe, .list, .find, .retry, .awaitChange].contains(self) }
}

/// Carries out ``EntityOperation``s at the owner. Used on the node's home loop only.
struct EntityOperations {
  /// An answer of a list is complete when it has this size.
  private static var listBytes: Int { 256 << 10 }
  /// Delivery takes far less, unless something is wrong.
  private static var overdueMs: UInt64 { 5_000 }
  private static let crowded = EntityError(.busy, "too many messages wait at its node")

  unowned let host: EntityHost

  func serve(_ request: EntityRequest, name: EntityName) {
    let answer: (EntityAnswer) -> Void = { [host] in host.answer(request, $0) }
    guard host.drainingSince == nil, host.isReady(for: request),
      host.isServing(now: request.arrivedAt)
    else { return answer(.failure(.unavailable)) }
    do {
      try ByteReader.read(request.message) { reader throws(MalformedBytes) in
        try serve(request, name, &reader, answer)
      }
    } catch {
      answer(.failure(.malformed))
    }
  }

  private func serve(
    _ request: EntityRequest, _ name: EntityName, _ reader: inout ByteReader,
    _ answer: @escaping (EntityAnswer) -> Void
  ) throws(MalformedBytes) {
    func open(_ body: (Activation, EntityStorage) -> Void) {
      let entity: Activation = host.activate(request.id, name)
      switch entity.openStorage() {
      case .success(let storage): body(entity, storage)
      case .failure(let error): answer(.failure(error))
      }
    }
    switch EntityOperation(rawValue: request.key) {
    case nil: throw MalformedBytes()
    case .notify:
      let sender = try EntityName(&reader)
      guard let kind: EntityKind = host.kind(of: name) else { return answer(.failure(.unhosted)) }
      guard host.isPossible(kind.options.durability) else { return answer(.failure(.unreplicated)) }
      let isAdded: Bool = host.delivery.add(from: sender, to: name, request.id)
      answer(isAdded ? .success([]) : .failure(Self.crowded))
    case .fetch:
      let receiver = try EntityName(&reader)
      let position: EntityOutbox.Position? = reader.remaining == 0 ? nil : try .init(&reader)
      open { fetch(from: $0, $1, for: receiver, after: position, answer) }
    case .describe: open { answer(.success(description(of: name, $1.record))) }
    case .remove: open { $0.remove($1, done: Self.removal(!$1.draft.isVacant, answer)) }
    case .removeMessage:
      let number: UInt64 = try reader.long()
      open { entity, storage in
        guard storage.record.outbox.contains(number) else {
          return answer(.success([0]))
        }
        entity.change(
          storage, by: .delivery, { $0.outbox.removeAll { $0.number == number } },
          done: Self.removal(true, answer))
        if entity.effects != nil { entity.dispatch() }
      }
    case .list: answer(.success(try list(&reader)))
    case .find:
      let isOverdue: Bool = try reader.byte() != 0
      let prefix: [UInt8] = try reader.counted() ?? []
      answer(.success(try list(&reader, prefix: prefix, isOverdue: isOverdue)))
    case .retry:
      open { entity, storage in
        guard !storage.draft.isVacant else { return answer(.success([0])) }
        entity.retry(storage) { answer($0.map { .failure($0) } ?? .success([1])) }
      }
    case .resume:
      let sender = try EntityName(&reader)
      open { entity, storage in
        entity.resume(sender, storage)
        answer(.success([]))
      }
    case .awaitChange:
      let digest: UInt64 = try reader.long()
      open { $0.awaitChange(from: digest, $1, answer) }
    case .noteFailure:
      let (number, reason): (UInt64, [UInt8]?) = try (reader.long(), reader.counted())
      host.failures.remember(String(decoding: reason ?? [], as: UTF8.self), of: number, at: name)
      answer(.success([]))
    }
  }

  private static func removal(
    _ wasThere: Bool, _ answer: @escaping (EntityAnswer) -> Void
  ) -> (EntityError?) -> Void {
    { answer($0.map { .failure($0.ofRemoval) } ?? .success([wasThere ? 1 : 0])) }
  }

  private func fetch(
    from entity: Activation, _ storage: EntityStorage, for receiver: EntityName,
    after position: EntityOutbox.Position?, _ answer: @escaping (EntityAnswer) -> Void
  ) {
    let reply: (EntityError?) -> Void = { [host] error in
      if let error { return answer(.failure(error)) }
      let nowMs: UInt64 = host.clockMs(at: host.scheduler.now())
      answer(.success(FetchedMessage.bytes(of: storage.record.outbox, for: receiver, nowMs: nowMs)))
    }
    let outbox: EntityOutbox = storage.record.outbox
    guard let position,
      outbox.messages.contains(where: outbox.isHandled(by: receiver, at: position))
    else { return reply(nil) }
    entity.change(
      storage, by: .delivery,
      { $0.outbox.removeAll(where: $0.outbox.isHandled(by: receiver, at: position)) }, done: reply)
  }

  private func description(of name: EntityName, _ stored: EntityRecord) -> [UInt8] {
    var record: EntityRecord = stored
    record.receipts = EntityReceipts()
    if record.isEmpty { return [] }
    record.outbox.note { host.failures.lastError(of: $0, at: name) }
    return ByteWriter.array(capacity: record.byteCount) { writer in
      writer.put(host.clockMs(at: host.scheduler.now()))
      writer.put(raw: record.journalBytes(since: nil))
    }
  }

  /// Whether its alarm or something in its outbox has long been due, or an effect has failed.
  private func isOverdue(_ ref: SessionRef) -> Bool {
    let store: SessionStore = host.owner.store
    guard let due = unsafe store.withState(ref, { try? unsafe EntitySchedule($0) }) else {
      return false
    }
    let longAgoMs: UInt64 = host.clockMs(at: host.scheduler.now()).saturatingMinus(Self.overdueMs)
    if due.alarmMs ?? .max <= longAgoMs { return true }
    guard due.deliveryMs != nil,
      let record = unsafe store.withState(ref, { try? unsafe EntityRecord($0) })
    else { return false }
    return record.outbox.messages.contains { $0.dueMs <= longAgoMs || $0.sent.error != nil }
  }

  /// Reads slots until it comes to one that it doesn't serve, or has had its share of the turn.
  private func list(
    _ reader: inout ByteReader, prefix: [UInt8] = [], isOverdue wantsOverdue: Bool = false
  ) throws(MalformedBytes) -> [UInt8] {
    let kind: ArraySlice<UInt8> = try reader.array(Int(reader.byte()))[...]
    let store: SessionStore = host.owner.store
    var writer = ByteWriter()
    var count: UInt16 = 0
    writer.put(count)
    host.visit(countMax: Slot.count) { _ in
      guard writer.count < Self.listBytes, let number: UInt16 = try? reader.short(),
        number < Slot.count, host.owner.isReady(Slot(rawValue: number))
      else { return false }
      count += 1
      for id in store.list(slot: Slot(rawValue: number)) {
        guard let ref: SessionRef = store.read(id, by: .ofEntity(id)).ref,
          unsafe store.withState(ref, { (try? unsafe EntitySchedule($0))?.endMs == nil })
        else { continue }
        let name = EntityName(bytes: store.info(ref).name)
        guard kind.isEmpty || name.kind == kind,
          prefix.isEmpty || name.bytes.dropFirst(name.kind.count + 2).starts(with: prefix),
          !wantsOverdue || isOverdue(ref)
        else { continue }
        name.write(to: &writer)
      }
      return true
    }
    writer.set(count, at: 0)
    return writer.take()
  }
}
