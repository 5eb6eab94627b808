/// A time for each record, and a search for the records whose time has come.
///
/// Above the times are two levels of lower bounds, each for 64 of the level below. Setting a time
/// only lowers them, and the search raises those that it passes. So no call does work for all
/// records, as a timing wheel does when one bucket has millions.
struct DueTable {
  private static var fanOut: UInt32 { 64 }
  /// A search of a group costs about as much as handling this many due records.
  private static var groupCost: Int { 1 }

  /// No time is before this one.
  private(set) var earliest: UInt64 = .max
  private var times: RecordTable<UInt64> = .init(blank: .max)
  private var groups: RecordTable<UInt64> = .init(blank: .max)
  private var blocks: [UInt64] = []
  /// The group with which the next search begins, so that all get their turns under a backlog.
  private var cursor: UInt32 = 0

  mutating func reserve(_ number: UInt32) { times.reserve(number) }

  /// `UInt64.max` if the record has none.
  func time(of number: UInt32) -> UInt64 { times[number] }

  /// Nil removes the record's time.
  mutating func set(_ number: UInt32, to time: UInt64?) {
    guard let time else { return times.reset(number) }
    times[number] = time
    let group: UInt32 = number / Self.fanOut
    guard time < groups[group] else { return }
    groups[group] = time
    let block = Int(group / Self.fanOut)
    while blocks.count <= block { blocks.append(.max) }
    blocks[block] = min(blocks[block], time)
    earliest = min(earliest, time)
  }

  /// Removes and returns records that are due, about `limit` at most.
  mutating func takeDue(at now: UInt64, limit: Int) -> [UInt32] {
    guard now >= earliest else { return [] }
    var due: [UInt32] = []
    var left: Int = limit
    // The first block may be entered in its middle, and so comes twice.
    for _ in 0...blocks.count where left > 0 {
      if cursor / Self.fanOut >= blocks.count { cursor = 0 }
      let block: UInt32 = cursor / Self.fanOut
      let members: Range<UInt32> = Self.members(of: block)
      guard blocks[Int(block)] <= now else {
        cursor = members.upperBound
        continue
      }
      while cursor < members.upperBound, left > 0 {
        if groups[cursor] <= now { left -= Self.groupCost + take(cursor, at: now, into: &due) }
        cursor += 1
      }
      blocks[Int(block)] = members.reduce(.max) { min($0, groups[$1]) }
    }
    earliest = blocks.min() ?? .max
    return due
  }

  private static func members(of parent: UInt32) -> Range<UInt32> {
    parent * fanOut..<(parent + 1) * fanOut
  }

  private mutating func take(_ group: UInt32, at now: UInt64, into due: inout [UInt32]) -> Int {
    let before: Int = due.count
    var least: UInt64 = .max
    for number in Self.members(of: group) {
      let time: UInt64 = times[number]
      if time <= now {
        due.append(number)
        times.reset(number)
      } else {
        least = min(least, time)
      }
    }
    groups[group] = least
    return due.count - before
  }

  mutating func move(_ old: UInt32, to new: UInt32) {
    if times[old] != .max { set(new, to: times[old]) }
    times.reset(old)
  }

  mutating func trim(above last: UInt32) { times.trim(above: last) }
}
