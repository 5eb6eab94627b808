/// The periods in which some node is known to have served sessions, in milliseconds of the
/// cluster's clock. All other time counts as an outage, in which no session could be used.
///
/// A lost report therefore makes sessions live longer, never shorter.
package struct ServiceHistory: Hashable, Sendable {
  /// Ascending, with a gap between any two.
  package private(set) var periods: [Range<UInt64>] = []

  /// They take 2 KiB of a snapshot.
  package static let periodsMax: Int = 128

  package init() {}

  /// The latest time that any node has reported; 0 before the first report.
  package var endMs: UInt64 { periods.last?.upperBound ?? 0 }

  package mutating func add(_ period: Range<UInt64>) {
    if period.isEmpty { return }
    let first: Int = periods.firstIndex { $0.upperBound >= period.lowerBound } ?? periods.count
    let end: Int = periods.firstIndex { $0.lowerBound > period.upperBound } ?? periods.count
    let merged: Range<UInt64> = periods[first..<end].reduce(period) {
      min($0.lowerBound, $1.lowerBound)..<max($0.upperBound, $1.upperBound)
    }
    periods.replaceSubrange(first..<end, with: [merged])
    if periods.count > Self.periodsMax { removeOneGap() }
  }

  /// Moves the shortest of the older gaps up to the next one, which ends no session earlier.
  private mutating func removeOneGap() {
    func gap(before index: Int) -> UInt64 {
      periods[index].lowerBound - periods[index - 1].upperBound
    }
    let index: Int = (1..<Self.periodsMax / 2).min { gap(before: $0) < gap(before: $1) } ?? 1
    let end: UInt64 = periods[index].upperBound - gap(before: index)
    periods.replaceSubrange(index - 1...index, with: [periods[index - 1].lowerBound..<end])
  }

  /// Passes the parts of a range that no period covers, oldest first.
  package func forEachGap(in range: Range<UInt64>, _ body: (Range<UInt64>) -> Void) {
    var start: UInt64 = range.lowerBound
    for period in periods where period.upperBound > start && period.lowerBound < range.upperBound {
      if period.lowerBound > start { body(start..<period.lowerBound) }
      start = period.upperBound
    }
    if start < range.upperBound { body(start..<range.upperBound) }
  }

  func write(_ writer: inout ByteWriter) {
    writer.put(UInt8(periods.count))
    for period in periods {
      writer.put(period.lowerBound)
      writer.put(period.upperBound)
    }
  }

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    let count = Int(try reader.byte())
    guard count <= Self.periodsMax else { throw MalformedBytes() }
    for _ in 0..<count {
      let start: UInt64 = try reader.long()
      let end: UInt64 = try reader.long()
      guard start < end, periods.isEmpty || start > endMs else { throw MalformedBytes() }
      periods.append(start..<end)
    }
  }
}
