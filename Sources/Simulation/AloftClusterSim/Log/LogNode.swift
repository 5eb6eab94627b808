package import AloftMembership
package import AloftRaft
internal import AloftSimRandom

/// A state machine whose state is a digest of everything that was applied to it.
package struct SimState: Hashable, Sendable {
  package var index: UInt64 = 0
  package var sum: UInt64 = 0

  mutating func apply(_ index: UInt64, _ bytes: [UInt8]) {
    self.index = index
    sum = (sum ^ index) &* 0x100_0000_01B3
    for byte in bytes.prefix(16) { sum = (sum ^ UInt64(byte)) &* 0x100_0000_01B3 }
  }

  /// Consists of several pieces, which follow from the state.
  var image: [UInt8] {
    var random = SimRandom(seed: sum ^ index)
    let words = [index, sum] + (0..<(sum % 64)).map { _ in random.word() }
    return words.flatMap { word in (0..<8).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) } }
  }

  /// Nil for bytes that aren't the image of a state.
  init?(image: [UInt8]) {
    guard image.count >= 16 else { return nil }
    func word(_ at: Int) -> UInt64 {
      (0..<8).reduce(0) { $0 | UInt64(image[at + $1]) << UInt64(8 * $1) }
    }
    (index, sum) = (word(0), word(8))
    guard self.image == image else { return nil }
  }

  init() {}
}

/// A process with a log, and its disk, which outlives it.
package final class LogNode {
  package let id: NodeID
  package internal(set) var member: RaftMember?
  package var files = SimFiles()
  /// Kept beside the files, and never late here: so any start may show a false refusal.
  package var mark = LogMark()
  /// The files at an earlier time.
  var copy: SimFiles?
  /// Increases with each start and end of the process.
  var life = 0
  package var isUp: Bool { member != nil }
  package internal(set) var state = SimState()
  /// The work in progress on the disk, by lane.
  var work: [DiskLane: [DiskStep]] = [:]
  /// The duration of a piece of work.
  package var diskDelay = 20_000...400_000
  /// Work of this lane waits until it is released.
  package var holds: DiskLane?
  var held: [DiskLane] = []
  /// The number of completed pieces of work.
  package internal(set) var works = 0
  var timerAt = UInt64.max
  package var isLow = false
  package var pausedUntil: UInt64 = 0
  /// The reason, if the member has ended by itself.
  package internal(set) var end: String?
  /// Ending isn't a violation.
  package var mayEnd = false
  /// The terms of entries that are known to be on the disk: confirmed ones must remain.
  var durable = DurableLog()
  package internal(set) var leads = false
  var ledTerm: UInt64 = 0
  package internal(set) var members: [LogMember] = []
  package var faults: [RaftFault] = []
  /// The size of the largest message that it has sent.
  package internal(set) var messageBytesMax = 0

  init(id: NodeID) { self.id = id }

  /// This work was interrupted: the entries that it removes may be gone.
  func mayLose(_ steps: [DiskStep]) {
    for bytes in steps.compactMap(\.written) { durable.mayLose(bytes) }
  }

  /// The disk was replaced, so nothing is expected on it.
  package func forgetsWhatWasOnDisk() { durable = DurableLog() }

  /// It continues with an empty disk.
  package func losesItsDisk() {
    (files, mark, copy) = (SimFiles(), LogMark(), nil)
    forgetsWhatWasOnDisk()
  }
}

/// The terms of the entries on a disk, read from what was written and synced.
struct DurableLog {
  private(set) var base: UInt64 = 0
  private var terms: ContiguousArray<UInt64> = []

  var last: UInt64 { base + UInt64(terms.count) }

  func term(at index: UInt64) -> UInt64? {
    index > base && index <= last ? terms[Int(index - base) - 1] : nil
  }

  mutating func read(_ batch: [UInt8]) {
    var at = 0
    while let (record, _, end) = try? Record.read(batch, at: at) {
      at = end
      switch record {
      case .entry(let index, let entry):
        cut(from: index)
        if index == last + 1 { terms.append(entry.term) }
      case .cut(let from, _): cut(from: from)
      case .reset(let index, _): self = DurableLog(base: index)
      case .start, .save, .end: break
      }
    }
  }

  /// A crash in the middle of this batch may remove the entries that it cuts off.
  mutating func mayLose(_ batch: [UInt8]) {
    var at = 0
    while let (record, _, end) = try? Record.read(batch, at: at) {
      at = end
      if case .cut(let from, _) = record { cut(from: from) }
      if case .reset = record { self = DurableLog() }
    }
  }

  private mutating func cut(from index: UInt64) {
    if index <= base { self = DurableLog(base: index - 1) }
    while last >= index { terms.removeLast() }
  }

  init(base: UInt64 = 0) { self.base = base }

  init(_ log: EntryLog) {
    base = log.base
    if log.last > log.base {
      terms = ContiguousArray((log.base + 1...log.last).map { log[$0].term })
    }
  }
}
