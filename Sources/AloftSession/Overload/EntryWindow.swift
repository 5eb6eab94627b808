/// How many entries an owner may have in flight. More hide the latency of the quorum, but on a slow
/// disk they only wait in the log: there they can't be dropped, and changes of members wait behind.
struct EntryWindow {
  /// One is written while the next is on its way.
  private static var sizeMin: Int { 2 }
  /// Half the time after which a disk may count as hung.
  private static var flightMaxNs: UInt64 { 1_000_000_000 }

  private(set) var size: Int
  private(set) var flight: FlightTime = .init()
  private let sizeMax: Int

  init(sizeMax: Int) {
    self.sizeMax = sizeMax
    size = sizeMax
  }

  mutating func note(flightNs: UInt64) {
    flight.note(flightNs)
    if flightNs > Self.flightMaxNs, size > Self.sizeMin { size -= 1 }
    if flightNs < Self.flightMaxNs / 2, size < sizeMax { size += 1 }
  }
}
