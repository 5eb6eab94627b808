import AloftAtomics
import AloftQueue

/// Credits for bounded mailboxes that a loop has taken and not yet used, by target.
@safe
struct CreditCache: ~Copyable {
  struct Entry {
    var generation: UInt32
    var credits: UInt32
  }

  /// Mailboxes for which credits are kept at a time; for more, each is taken when it is needed.
  static let listedMax = 4_096
  private static let chunksMax = MailboxID.slotsMax >> MailboxTable.shift
  private static let chunkBytes = MailboxTable.chunkSlots * MemoryLayout<Entry>.stride

  typealias Chunk = UnsafeMutablePointer<Entry>
  private let loops: UnsafeMutablePointer<UnsafeMutablePointer<Chunk?>?>
  /// Raw IDs of mailboxes for which there may be credits here.
  private let listed: UnsafeMutablePointer<UInt64>
  private(set) var listedCount = 0

  init() {
    unsafe loops = .allocate(capacity: ConnectionID.loopsMax)
    unsafe loops.initialize(repeating: nil, count: ConnectionID.loopsMax)
    unsafe listed = .allocate(capacity: Self.listedMax)
  }

  deinit {
    for number in 0..<ConnectionID.loopsMax {
      guard let chunks = unsafe loops[number] else { continue }
      for index in 0..<Self.chunksMax { unsafe chunks[index]?.deallocate() }
      unsafe chunks.deallocate()
    }
    unsafe loops.deallocate()
    unsafe listed.deallocate()
  }

  /// Takes a credit: one that is kept, or from the gate, and a few more to keep.
  @inline(__always)
  mutating func reserve(_ id: MailboxID, at gate: @autoclosure () -> MailboxGate) -> SendResult {
    take(id) ? .accepted : reserveMore(id, gate())
  }

  @inline(never)
  private mutating func reserveMore(_ id: MailboxID, _ gate: MailboxGate) -> SendResult {
    let share = listedCount < Self.listedMax ? gate.load().share : 1
    return gate.takeCredits(of: id, wanted: share) { keep(id, $0) }
  }

  /// Uses a credit that is kept for the mailbox.
  @inline(__always)
  func take(_ id: MailboxID) -> Bool {
    guard let chunks = unsafe loops[id.loop],
      let chunk = unsafe chunks[Int(id.slot) >> MailboxTable.shift]
    else { return false }
    let entry = unsafe chunk + (Int(id.slot) & (MailboxTable.chunkSlots - 1))
    guard unsafe entry.pointee.generation == id.generation, unsafe entry.pointee.credits > 0
    else { return false }
    unsafe entry.pointee.credits &-= 1
    return true
  }

  /// Keeps credits. Only while there is room.
  private mutating func keep(_ id: MailboxID, _ credits: UInt32) {
    let entry = unsafe find(id)
    if unsafe entry.pointee.generation != id.generation {
      unsafe entry.pointee = Entry(generation: id.generation, credits: 0)
      unsafe listed[listedCount] = id.rawValue
      listedCount += 1
    }
    unsafe entry.pointee.credits += credits
  }

  private func find(_ id: MailboxID) -> UnsafeMutablePointer<Entry> {
    if unsafe loops[id.loop] == nil {
      let fresh = UnsafeMutablePointer<Chunk?>.allocate(capacity: Self.chunksMax)
      unsafe fresh.initialize(repeating: nil, count: Self.chunksMax)
      unsafe loops[id.loop] = unsafe fresh
    }
    let chunks = unsafe loops[id.loop].unsafelyUnwrapped
    let index = Int(id.slot) >> MailboxTable.shift
    if unsafe chunks[index] == nil {
      let fresh = Chunk.allocate(capacity: MailboxTable.chunkSlots)
      unsafe fresh.initialize(
        repeating: Entry(generation: 0, credits: 0), count: MailboxTable.chunkSlots)
      unsafe chunks[index] = unsafe fresh
    }
    return unsafe chunks[index].unsafelyUnwrapped
      + (Int(id.slot) & (MailboxTable.chunkSlots - 1))
  }

  /// Gives all credits back to whom they belong.
  mutating func giveAllBack() {
    for index in 0..<listedCount {
      let id = unsafe MailboxID(rawValue: listed[index])
      let entry = unsafe find(id)
      guard unsafe entry.pointee.generation == id.generation else { continue }
      if unsafe entry.pointee.credits > 0, let place = MailboxGates.place(id) {
        unsafe place.gate.giveBack(generation: id.generation, credits: entry.pointee.credits)
      }
      unsafe entry.pointee = Entry(generation: 0, credits: 0)
    }
    listedCount = 0
  }
}
