/// Which node owns each slot.
package struct SlotTable: Hashable, Sendable {
  /// By slot; 0 for a slot without an owner.
  package private(set) var owners: [UInt8]

  /// The number of slots of each node, by its number. A leader reads them at each tick.
  package private(set) var counts: [Int]

  /// A table in which no slot has an owner.
  package init() {
    owners = Array(repeating: 0, count: Slot.count)
    counts = Array(repeating: 0, count: 256)
    counts[0] = Slot.count
  }

  package subscript(slot: Slot) -> NodeID {
    get { NodeID(rawValue: owners[Int(slot.rawValue)]) }
    set { give(Int(slot.rawValue), to: newValue.rawValue) }
  }

  private mutating func give(_ slot: Int, to owner: UInt8) {
    counts[Int(owners[slot])] -= 1
    counts[Int(owner)] += 1
    owners[slot] = owner
  }

  package func count(of node: NodeID) -> Int { counts[Int(node.rawValue)] }
  package func owns(_ node: NodeID) -> Bool { count(of: node) > 0 }

  package mutating func assign(_ run: SlotRun) {
    let first = Int(run.first.rawValue)
    for slot in first..<first + Int(run.count) { give(slot, to: run.owner.rawValue) }
  }

  /// The changes that turn `old` into this table.
  package func changes(since old: SlotTable) -> [SlotRun] {
    runs { old.owners[$0] != owners[$0] }
  }

  /// The slots for which `isWanted` returns true; neighbours with the same owner are one run.
  private func runs(_ isWanted: (Int) -> Bool) -> [SlotRun] {
    var runs: [SlotRun] = []
    var end = -1
    Slot.forEachNumber { slot in
      guard isWanted(slot) else { return }
      if slot == end, runs[runs.count - 1].owner.rawValue == owners[slot] {
        runs[runs.count - 1].count += 1
      } else {
        let owner = NodeID(rawValue: owners[slot])
        runs.append(SlotRun(first: Slot(rawValue: UInt16(slot)), count: 1, owner: owner))
      }
      end = slot + 1
    }
    return runs
  }

  func write(_ writer: inout ByteWriter) {
    let runs = runs { _ in true }
    writer.put(UInt16(runs.count))
    for run in runs { run.write(&writer) }
  }

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    self.init()
    var next = 0
    for _ in 0..<Int(try reader.short()) {
      let run = try SlotRun(&reader)
      guard Int(run.first.rawValue) == next else { throw MalformedBytes() }
      assign(run)
      next += Int(run.count)
    }
    guard next == Slot.count else { throw MalformedBytes() }
  }
}

extension Slot {
  /// All slots take turns, in steps of their number divided by the golden ratio. So any series of
  /// turns is spread evenly over them, and over their owners by weight.
  package init(inTurn turn: UInt16) { self.init(rawValue: turn &* 10_125 % UInt16(Self.count)) }

  /// Calls `body` with each slot's number, in order. Without an iterator: in a debug build that
  /// looks types up at each step, which can delay a node until it is taken for dead.
  @inlinable @inline(__always)
  package static func forEachNumber(_ body: (Int) -> Void) {
    let end: Int = count
    var number: Int = 0
    while number < end {
      body(number)
      number += 1
    }
  }
}
