import AloftAtomics
import AloftQueue

/// The mailboxes that a thread's lane has sent to: their gates, and the credits that it has taken
/// and not yet used. Unlike a `CreditCache` it has a fixed size, and finds both at once.
@safe
struct LaneCredits {
  private struct Entry {
    /// No ID of this node has all bits set.
    var id = MailboxID(rawValue: .max)
    /// Nil only while the ID is none.
    var gate: MailboxGate?
    var credits: UInt32 = 0
  }

  /// Mailboxes whose slots are this far apart share an entry.
  private static var count: Int { 512 }
  static var bytes: Int { count * MemoryLayout<Entry>.stride }

  private let entries: UnsafeMutablePointer<Entry>

  @inline(__always)
  init(at memory: UnsafeMutableRawPointer) {
    unsafe entries = memory.assumingMemoryBound(to: Entry.self)
  }

  func initialize() { unsafe entries.initialize(repeating: Entry(), count: Self.count) }

  @inline(__always)
  private func entry(_ id: MailboxID) -> UnsafeMutablePointer<Entry> {
    unsafe entries + (Int(id.slot) & (Self.count - 1))
  }

  /// Whether the mailbox is known and open, and has given a credit that was kept, or needs none.
  @inline(__always)
  func take(_ id: MailboxID) -> Bool {
    let entry: UnsafeMutablePointer<Entry> = unsafe entry(id)
    guard unsafe entry.pointee.id.rawValue == id.rawValue else { return false }
    let word: MailboxGateWord = unsafe entry.pointee.gate.unsafelyUnwrapped.load()
    guard word.isOpen(id.generation) else { return false }
    guard unsafe entry.pointee.credits > 0 else { return !word.isBounded }
    unsafe entry.pointee.credits &-= 1
    return true
  }

  /// After `take` has failed: asks the gate, and takes a few more credits to keep. An entry stays
  /// with an open mailbox for as long as it has credits.
  func reserve(_ id: MailboxID) -> SendResult {
    guard let (gate, word) = MailboxAdmission.openGate(id) else { return .closed }
    let old: Entry = unsafe entry(id).pointee
    let isFree: Bool = old.credits == 0 || old.gate?.load().isOpen(old.id.generation) != true
    var spare: UInt32 = 0
    if word.isBounded {
      let result = gate.takeCredits(of: id, wanted: isFree ? word.laneShare : 1) { spare = $0 }
      if result != .accepted { return result }
    }
    if isFree { unsafe entry(id).pointee = Entry(id: id, gate: gate, credits: spare) }
    return .accepted
  }

  /// Gives all credits back to whom they belong.
  func giveAllBack() {
    for index in 0..<Self.count where unsafe entries[index].credits > 0 {
      let entry: Entry = unsafe exchange(&entries[index], with: Entry())
      entry.gate?.giveBack(generation: entry.id.generation, credits: entry.credits)
    }
  }
}
