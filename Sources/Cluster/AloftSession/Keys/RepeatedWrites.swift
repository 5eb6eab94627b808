internal import AloftMembership

/// Writes that were done before.
extension SessionStore {
  /// The keys that go with time may take this fraction of the limit of memory in addition to it,
  /// and whatever of the limit is free.
  private static var keyShareDivisor: Int { 4 }

  /// The answer that a write gets because of an earlier one with its key; nil if there was none.
  @inline(__always)
  func formerAnswer(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, on number: UInt32
  ) -> SessionOutcome? {
    if has(.retryNotDeduplicated) { return nil }
    // Below format 5 callers' keys were stored among the others. Only a publish has a result.
    if let answer: SessionOutcome = answer(number, to: head.key),
      !head.hasCallersKey || answer.result.isEmpty != (head.kind == .publish)
    {
      return answer
    }
    guard let keys: CallerKeys = callerKeys[number] else { return nil }
    return unsafe answer(from: keys, head, body, on: number)
  }

  @inline(never)
  private func answer(
    from keys: CallerKeys, _ head: OperationHead, _ body: UnsafeRawBufferPointer, on number: UInt32
  ) -> SessionOutcome? {
    switch keys.find(storedKey(head)) {
    case .nothing: return nil
    case .keyAlone: return SessionOutcome(because: .outcomeForgotten)
    case .entry(let entry):
      // The version of an event's answer is above the session's, which the event didn't change.
      let version: UInt64 = min(entry.version, records[number].version)
      let isExact: Bool = entry.fingerprint != 0 && !WriteFingerprint.isFormer(entry.fingerprint)
      let own: UInt32 = unsafe fingerprint(head, body, on: number, isExact: isExact)
      let result = SessionResult(rawValue: entry.number)
      guard own != entry.fingerprint, own != 0, entry.fingerprint != 0 else {
        return SessionOutcome(.repeated, version: version, result: result)
      }
      if isExact || records[number].hasStrictKeys {
        return SessionOutcome(because: .keyTaken(lastEvent: nil), version: version)
      }
      // A caller that has computed the state learns that it isn't the one that was stored.
      return SessionOutcome(.repeated, version: version, result: .otherContents(than: result))
    }
  }

  /// Stores the answer to a write that has a key.
  @inline(__always)
  func remember(_ view: OperationView, _ number: UInt32, version: UInt64, _ value: UInt64) {
    guard view.head.hasCallersKey else {
      return remember(number, view.head.key, version: version, value)
    }
    rememberCallersKey(view, number, version: version, value)
  }

  @inline(never)
  private func rememberCallersKey(
    _ view: OperationView, _ number: UInt32, version: UInt64, _ value: UInt64
  ) {
    // No other node has a local session.
    let isExact: Bool =
      view.head.kind.hasContents && (view.form >= EntryForm.eighth || view.head.id.isLocal)
    let entry = unsafe CallerKeys.Entry(
      key: storedKey(view.head), version: version, number: value,
      fingerprint: fingerprint(view.head, view.body, on: number, isExact: isExact),
      seconds: view.seconds)
    callerKeys.add(entry, to: number, keeping: max(1, Int(records[number].keysMax)))
  }

  private func storedKey(_ head: OperationHead) -> UInt64 { head.key &+ head.kind.keyOffset }

  /// 0 where no answer depends on the contents.
  private func fingerprint(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, on number: UInt32, isExact: Bool
  ) -> UInt32 {
    if isExact { return unsafe WriteFingerprint.exact(body) }
    guard records[number].hasStrictKeys || head.expected != nil else { return 0 }
    return unsafe WriteFingerprint.former(body)
  }

  /// The first answer to a publish whose key was stored with a fingerprint below format version 8.
  fileprivate func formerEvent(_ head: OperationHead, on number: UInt32) -> SessionOutcome? {
    guard head.kind == .publish, case .entry(let entry) = callerKeys[number]?.find(storedKey(head)),
      WriteFingerprint.isFormer(entry.fingerprint)
    else { return nil }
    let version: UInt64 = min(entry.version, records[number].version)
    return SessionOutcome(.repeated, version: version, result: .event(entry.number))
  }

  /// Whether an owner may accept a further key of a caller for this session.
  func hasRoomForKey(_ number: UInt32) -> Bool {
    let keys: CallerKeys? = callerKeys[number]
    if keys?.runCount ?? 0 >= limits.keyRunsMax { return false }
    let isPassing: Bool = keys?.hasAllKept ?? histories.isTopic(number)
    let own: Int = max(limits.spareBytesMin, limits.memoryBytesMax / Self.keyShareDivisor)
    let free: Int = max(0, limits.memoryBytesMax - countedBytes)
    return !isPassing || callerKeys.passingBytes - own < free
  }
}

extension SessionOwner {
  /// The answer to a write that `exists` refuses, if it may be the value that was stored with its
  /// key, in another order: see ``WriteFingerprint/mayHaveHadOtherOrder(_:)``.
  @inline(never)
  func reorderedRepetition(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, _ number: UInt32
  ) -> SessionOutcome? {
    guard number != 0, let first: SessionOutcome = store.formerEvent(head, on: number),
      WriteFingerprint.mayHaveHadOtherOrder(unsafe Array(body))
    else { return nil }
    return repeated(first, of: number)
  }
}

extension SessionOperationKind {
  /// Each kind of write has keys of its own. This is stored, so it must never change.
  var keyOffset: UInt64 { UInt64(rawValue) &* 0x9E37_79B9_7F4A_7C15 }

  /// Whether its body is the caller's bytes, which are the same in a request and in its entry.
  fileprivate var hasContents: Bool {
    self == .put || self == .append || self == .patch || self == .publish
  }
}

extension OperationView {
  /// The time of its entry.
  var seconds: UInt32 { UInt32(clamping: timeMs / 1_000) }
}
