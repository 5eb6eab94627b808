/// The ``CallerKeys`` of all sessions, and the memory that they take.
package struct CallerKeyTable {
  private var keys: RecordTable<CallerKeys?> = .init(blank: nil)
  package private(set) var bytes: Int = 0
  /// The part of that which goes with time.
  private(set) var passingBytes: Int = 0
  /// When each session may have keys to drop, in seconds of the cluster's clock.
  var aging: DueTable = .init()

  subscript(number: UInt32) -> CallerKeys? { bytes == 0 ? nil : keys[number] }

  mutating func set(_ new: CallerKeys, for number: UInt32) {
    remove(number)
    if new.isEmpty { return }
    keys[number] = new
    aging.set(number, to: new.oldestSeconds.map { UInt64($0) + Upkeep.keySecondsMin })
    bytes += new.byteCount
    passingBytes += new.passingBytes
  }

  @inline(__always)
  mutating func remove(_ number: UInt32) {
    guard let old: CallerKeys = self[number] else { return }
    keys.reset(number)
    aging.set(number, to: nil)
    bytes -= old.byteCount
    passingBytes -= old.passingBytes
  }

  /// - Parameter count: if the session has no keys yet, how many stay however old they are.
  mutating func add(_ entry: CallerKeys.Entry, to number: UInt32, keeping count: Int) {
    let own: CallerKeys = self[number] ?? CallerKeys(keeping: count)
    remove(number)
    own.add(entry)
    set(own, for: number)
  }

  mutating func drop(before seconds: UInt32, from number: UInt32) {
    guard let own: CallerKeys = self[number] else { return }
    remove(number)
    own.drop(before: seconds)
    set(own, for: number)
  }

  mutating func move(_ old: UInt32, to new: UInt32) {
    keys.move(old, to: new)
    aging.move(old, to: new)
  }

  mutating func trim(above last: UInt32) {
    keys.trim(above: last)
    aging.trim(above: last)
  }
}
