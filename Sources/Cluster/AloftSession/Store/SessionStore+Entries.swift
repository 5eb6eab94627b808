internal import AloftAtomics
internal import AloftMembership

extension SessionStore {
  /// A version's low bits are the operation's place in its entry.
  static let versionShift: UInt64 = 16

  /// Applies an entry of the log, with the verdict of the fence, or with the one that the leader
  /// gave.
  ///
  /// - Parameter done: called with the result of each operation, in order; refused ones have the
  ///   result `moved`.
  @inline(__always)
  package func apply(
    index: UInt64, entry: UnsafeRawBufferPointer, by given: SessionVerdict? = nil,
    _ done: (OperationView, Evaluation) -> Void
  ) -> SessionVerdict {
    var verdict = SessionVerdict(index: index, kind: .applied)
    var reader = unsafe ByteReader(entry)
    guard let header = try? SessionEntryHeader(&reader) else {
      return unsafe unread(entry, verdict)
    }
    verdict.incarnation = header.incarnation
    if given == nil, !fence.isCurrent(header.origin, header.incarnation) {
      verdict.kind = .stale
      return verdict
    }
    // By the log alone: otherwise an owner that is ahead of the log wouldn't find a gap where all
    // others do.
    let shown = fence.shown(of: header.origin)
    let last = given == nil ? fence.sequence(of: header.origin) : shown
    guard header.sequence == last &+ 1 else {
      verdict.kind = header.sequence <= last ? .duplicate : .gap
      return verdict
    }
    let isWhole = isWhole(reader, header)
    if !isWhole, unsafe SessionEntryHeader.isLater(entry) { return unsafe unread(entry, verdict) }
    // From here on the entry counts, whatever it contains: its sender continues with the next one.
    if given == nil { fence.count(header.origin, header.sequence) }
    let isShown = header.sequence <= shown
    if !isShown { fence.show(header.origin, header.sequence) }
    guard isWhole else { return unsafe unread(entry, verdict) }
    var nextRefused = 0
    for position in 0..<header.operations {
      guard let view = try? OperationView(&reader, form: header.form, timeMs: header.timeMs)
      else { break }
      let isRefused: Bool
      if let given {
        isRefused = nextRefused < given.refused.count && given.refused[nextRefused] == position
        if isRefused { nextRefused += 1 }
      } else {
        // The log doesn't contain sessions in the memory of one node.
        isRefused =
          view.head.id.slot.map { slot in
            !fence.passes(slot, of: header.origin, epoch: header.epoch) && !has(.fenceUnchecked)
          } ?? true
      }
      if isRefused {
        if given == nil { verdict.refused.append(position) }
        if isShown { continue }
        done(view, Evaluation(SessionOutcome(.moved)))
        continue
      }
      if isShown { continue }
      let version = index &<< Self.versionShift | UInt64(position &+ 1)
      done(view, perform(view, version: version))
    }
    return given ?? verdict
  }

  /// Damaged, or from a later version.
  private func unread(
    _ entry: UnsafeRawBufferPointer, _ verdict: SessionVerdict
  ) -> SessionVerdict {
    var verdict = verdict
    verdict.kind = unsafe SessionEntryHeader.isLater(entry) ? .unreadable : .malformed
    if verdict.kind == .malformed { malformed += 1 }
    return verdict
  }

  /// Whether it contains as many operations as it says, and nothing else.
  ///
  /// This also prefetches their sessions: here the cache misses overlap, whereas they would be
  /// waited for one by one when the sessions are changed.
  private func isWhole(_ start: ByteReader, _ header: SessionEntryHeader) -> Bool {
    guard header.operations < 1 << Self.versionShift else { return false }
    var reader = start
    for _ in 0..<header.operations {
      guard let view = try? OperationView(&reader) else { return false }
      prefetchBlock(number(of: view.head.id))
    }
    return reader.remaining == 0
  }

  /// Asks for a session's name and state, if it has any.
  @inline(__always)
  private func prefetchBlock(_ number: UInt32) {
    guard number != 0, let block = unsafe records[number].block else { return }
    unsafe Prefetch.line(at: block)
  }

  /// The cluster's state after the entry with this index.
  func clusterChanged(_ state: ClusterState, index: UInt64) -> [Int] {
    fence.change(to: state, index: index)
  }
}
