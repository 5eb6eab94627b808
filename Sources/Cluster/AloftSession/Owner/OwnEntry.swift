internal import AloftMembership

/// An operation whose entry hasn't come back from the log yet.
package struct PendingOperation {
  package var token: UInt64
  /// When its caller stops waiting.
  var deadline: UInt64
  /// The session's record; 0 when it had none.
  var number: UInt32
  /// The principal's entry in ``PrincipalRoom``; 0 for none.
  var room: UInt32
  var bytes: UInt32
  /// The maximum number of bytes that the principal's total may grow by.
  var growth: UInt32 = 0
  var isCreate: Bool
  /// A caller waits for the answer: it isn't an operation of the owner's own.
  package var isAwaited: Bool
  /// It is one of the two that make a tombstone one of the ``RetiredNames``, which is no news.
  var retiresName: Bool
  /// It is the owner's ``Upkeep``, which is no use of the session, and holds up no read.
  var isUpkeep: Bool
}

/// An entry of this node whose result isn't known yet.
package struct OwnEntry {
  package var sequence: UInt64
  var bytes: [UInt8]
  package var operations: [PendingOperation]
  /// No operation has a deadline before this time.
  var deadline: UInt64
  /// When it last went to the log or the journal. From the first time on it must not change.
  var sentAt: UInt64?
  var load: EntryWindow.Load = .init()
  /// The leader's verdict, which is kept until all entries before it have results.
  var verdict: SessionVerdict?

  /// Removes and returns the operations for which there is a refusal.
  mutating func removeOperations(
    _ refusal: (PendingOperation, OperationHead) -> SessionOutcome?
  ) -> [(PendingOperation, SessionID, SessionOutcome)] {
    let former: OwnEntry = self
    var rest: ArraySlice<PendingOperation> = operations[...]
    var offset: Int = SessionEntryHeader.byteCount
    var refused: [(PendingOperation, SessionID, SessionOutcome)] = []
    bytes = Array(bytes[..<offset])
    operations = []
    deadline = .max
    try? SessionEntry.forEachOperation(in: former.bytes, index: 0) { view, _ in
      let operation: PendingOperation = rest.removeFirst()
      if let outcome: SessionOutcome = refusal(operation, view.head) {
        refused.append((operation, view.head.id, outcome))
      } else {
        bytes += former.bytes[offset..<offset + Int(operation.bytes)]
        operations.append(operation)
        deadline = min(deadline, operation.deadline)
      }
      offset += Int(operation.bytes)
    }
    precondition(rest.isEmpty, "an own entry is malformed")
    set(UInt32(operations.count), at: SessionEntryHeader.operationsOffset)
    return refused
  }

  mutating func renumber(_ number: UInt64) {
    guard number != sequence else { return }
    sequence = number
    set(number, at: SessionEntryHeader.sequenceOffset)
  }

  private mutating func set(_ value: some FixedWidthInteger, at offset: Int) {
    for place in 0..<value.bitWidth / 8 {
      bytes[offset + place] = UInt8(truncatingIfNeeded: value >> (8 * place))
    }
  }
}

/// The room that principals need for operations in flight, so that two operations can't both use
/// the same room.
struct PrincipalRoom {
  struct Taken {
    var principal = Principal.anyone
    var sessions = 0
    var bytes = 0
    var operations = 0
  }

  private var numbers: [Principal: UInt32] = [:]
  private(set) var taken = [Taken()]
  private var free: [UInt32] = []

  func taken(by principal: Principal) -> Taken {
    numbers[principal].map { taken[Int($0)] } ?? Taken()
  }

  mutating func take(_ principal: Principal, sessions: Int, bytes: Int) -> UInt32 {
    var number = numbers[principal] ?? 0
    if number == 0 {
      number = free.popLast() ?? UInt32(taken.count)
      let entry = Taken(principal: principal)
      if Int(number) == taken.count { taken.append(entry) } else { taken[Int(number)] = entry }
      numbers[principal] = number
    }
    taken[Int(number)].sessions += sessions
    taken[Int(number)].bytes += bytes
    taken[Int(number)].operations += 1
    return number
  }

  mutating func give(_ number: UInt32, sessions: Int, bytes: Int) {
    taken[Int(number)].sessions -= sessions
    taken[Int(number)].bytes -= bytes
    taken[Int(number)].operations -= 1
    guard taken[Int(number)].operations == 0 else { return }
    numbers[taken[Int(number)].principal] = nil
    free.append(number)
  }
}
