import AloftAtomics
import AloftSystem
import Synchronization

/// Who wants a slot's lease to end by the long way. The table has one bit for each slot, which
/// every return reads anyway, so a further reason costs the usual return nothing. Any thread.
struct SlotRecalls: ~Copyable {
  enum Reason: UInt8 {
    /// The pool's logic wants the resource at home.
    case home = 1
    /// Blocking work may still be using the resource.
    case busy = 2
    /// An answer is outstanding, and a `LocalLease` wouldn't look.
    case answer = 4
  }

  private let table: LeaseTableCore<HardwareMemory>
  private let reasons: Locked<[UInt8]>
  private let busyCount: Atomic<Int> = .init(0)

  init(_ table: LeaseTableCore<HardwareMemory>, slots: Int) {
    self.table = table
    reasons = Locked(Array(repeating: 0, count: slots))
  }

  var hasBusySlots: Bool { busyCount.load(ordering: .relaxed) != 0 }

  func isBusy(_ slot: Int) -> Bool { reasons.withLock { $0[slot] & Reason.busy.rawValue != 0 } }

  func set(_ slot: Int, _ reason: Reason, _ applies: Bool) {
    reasons.withLock { reasons in
      guard (reasons[slot] & reason.rawValue != 0) != applies else { return }
      reasons[slot] ^= reason.rawValue
      if reason == .busy { busyCount.add(applies ? 1 : -1, ordering: .relaxed) }
      table.setRecall(slot, reasons[slot] != 0)
    }
  }
}
