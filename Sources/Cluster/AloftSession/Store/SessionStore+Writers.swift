internal import AloftAtomics
internal import AloftMembership

/// Writes with a ``WriteSequence``. A session keeps the outcomes that each writer hasn't seen yet,
/// so no writer can displace another one's, however much it writes.
extension SessionStore {
  /// Applies the write if it is its writer's next one. `behind` means that the one before it is
  /// missing.
  @inline(never)
  func performInSequence(_ view: OperationView, on number: UInt32, version: UInt64) -> Evaluation {
    let sequence: WriteSequence = view.head.sequence
    if let outcome: SessionOutcome = formerOutcome(sequence, on: number) {
      return Evaluation(outcome)
    }
    guard isNext(sequence, on: number) else { return Evaluation(SessionOutcome(.behind)) }
    let evaluation: Evaluation = perform(view, found: number, version: version)
    if evaluation.effect == .removed || evaluation.effect == .evicted { return evaluation }
    let session: UInt32 = number != 0 ? number : evaluation.number
    if session == 0 { return evaluation }
    // Refusals are kept, too: a repetition must not succeed behind a later write.
    capture(session)
    let index: UInt32 = writers.promote(sequence.writer, in: records[session].writers, &slabs.pages)
    records[session].writers = index
    if sequence.unanswered == 0 {
      writers.dropEarlier(index)
    } else {
      let last: SessionOutcome = writers.records[index].outcome
      writers.addEarlier(last, to: index, keeping: Int(sequence.unanswered))
    }
    writers.records[index].last = sequence.number
    writers.records[index].appliedAt = version
    writers.records[index].outcome = evaluation.outcome
    return evaluation
  }

  @inline(__always)
  func isNext(_ sequence: WriteSequence, on number: UInt32) -> Bool {
    if sequence.unanswered == 0 { return true }
    let index: UInt32 = number == 0 ? 0 : writers.find(sequence.writer, in: records[number].writers)
    return index != 0 && writers.records[index].last == sequence.number &- 1
  }

  /// Nil if the write has certainly not been applied.
  @inline(__always)
  func formerOutcome(_ sequence: WriteSequence, on number: UInt32) -> SessionOutcome? {
    if number == 0 { return nil }
    let index: UInt32 = writers.find(sequence.writer, in: records[number].writers)
    if index != 0 {
      return sequence.number > writers.records[index].last ? nil : outcome(sequence, of: index)
    }
    guard sequence.repeatedSince != WriteSequence.firstAttempt,
      mayHaveDisplacedWriter(of: number, since: sequence.repeatedSince)
    else { return nil }
    return SessionOutcome(because: .unresolvable)
  }

  @inline(never)
  private func outcome(_ sequence: WriteSequence, of index: UInt32) -> SessionOutcome {
    let distance: UInt64 = writers.records[index].last - sequence.number
    let earlier: ArraySlice<SessionOutcome> = writers.earlier[index] ?? []
    // A late copy of a write that its writer no longer waits for.
    guard distance <= earlier.count else { return SessionOutcome(because: .unresolvable) }
    var outcome: SessionOutcome =
      distance == 0 ? writers.records[index].outcome : earlier[earlier.endIndex - Int(distance)]
    if outcome.code == .done { outcome.code = .repeated }
    return outcome
  }

  @inline(never)
  private func mayHaveDisplacedWriter(of number: UInt32, since index: UInt64) -> Bool {
    let newer: Int = writers.all(in: records[number].writers).count {
      writers.records[$0].appliedAt >> Self.versionShift > index
    }
    return newer == WriterTable.writersMax || writers.forgotten[number] > index
  }

  /// The index of the entry with the last write of any of its writers; nil if it has none.
  func lastWriteInSequence(_ number: UInt32) -> UInt64? {
    let first: UInt32 = records[number].writers
    return first == 0 ? nil : writers.records[first].appliedAt >> Self.versionShift
  }

  /// Drops all its writers, unless one has written after that entry.
  func forgetWriters(of number: UInt32, through index: UInt64) {
    guard records[number].phase != .closed, let last: UInt64 = lastWriteInSequence(number),
      last <= index
    else { return }
    // An unnamed session is created with a random key. Later keys may be callers' own, if they were
    // stored below format 5, so they stay.
    if writers.forgotten[number] == 0, records[number].nameLength == 0,
      records[number].keyCount == 1, records[number].keysMax > 1
    {
      freeKeys(number)
    }
    writers.removeAll(in: records[number].writers)
    records[number].writers = 0
    writers.forgotten[number] = last
  }

  // MARK: In a snapshot

  /// The least recent one comes first.
  func writeWriters(_ number: UInt32, _ bytes: inout ByteWriter) {
    let indexes: [UInt32] = writers.all(in: records[number].writers)
    bytes.put(UInt8(indexes.count))
    for index in indexes.reversed() {
      let record: WriterRecord = writers.records[index]
      let earlier: ArraySlice<SessionOutcome> = writers.earlier[index] ?? []
      bytes.put(record.writer)
      bytes.put(record.last)
      bytes.put(record.appliedAt)
      record.outcome.write(to: &bytes)
      bytes.put(UInt8(earlier.count))
      for outcome in earlier { outcome.write(to: &bytes) }
    }
  }

  func restoreWriters(_ number: UInt32, _ reader: inout ByteReader) throws(MalformedBytes) {
    for _ in 0..<(try reader.byte()) {
      let index: UInt32 = writers.promote(
        try reader.long(), in: records[number].writers, &slabs.pages)
      records[number].writers = index
      writers.dropEarlier(index)
      writers.records[index].last = try reader.long()
      writers.records[index].appliedAt = try reader.long()
      writers.records[index].outcome = try SessionOutcome(from: &reader)
      for _ in 0..<(try reader.byte()) {
        writers.addEarlier(try SessionOutcome(from: &reader), to: index, keeping: .max)
      }
    }
  }
}
