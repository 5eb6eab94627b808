import AloftMembership
import Testing

/// Leases grow before a load makes them run out, and only then.
struct LeaseForecastTests {
  private struct Loop {
    private var forecast: LeaseForecast = .init()
    private var now: UInt64 = 0
    private var received: UInt64 = 0

    mutating func needMs(after turnsMs: [UInt64], bytes: UInt64 = 0) -> UInt32 {
      for milliseconds in turnsMs {
        now += milliseconds * 1_000_000
        received += bytes
        forecast.note(bytesReceived: received, now: now)
      }
      return forecast.needMs
    }
  }

  @Test("Two slow turns with input count for four seconds; one doesn't, nor do idle pauses")
  func turns() {
    var loop = Loop()
    #expect(loop.needMs(after: [10, 500, 500]) == 0)
    #expect(loop.needMs(after: [10, 500, 10, 10], bytes: 65_536) == 0)
    #expect(loop.needMs(after: [50, 0, 0, 80], bytes: 65_536) == 450)
    #expect(loop.needMs(after: [3_990]) == 450)
    #expect(loop.needMs(after: [10]) == 0)
  }

  @Test("On a store, leases count from the former leader's last write, if that is certain")
  func lastWrite() {
    var election = StoreElection(heartbeat: 25, timeout: 150)
    var leader = StoreLeader()
    (leader.term, leader.beats) = (1, 7)
    election.noteWrite(term: 1, beats: 7, now: 1_000)
    election.read(leader, began: 1_100, now: 1_101)
    (leader.term, leader.beats) = (2, 8)
    #expect(election.lastWrite(before: leader) == 1_000)
    leader.beats = 9
    #expect(election.lastWrite(before: leader) == nil)
    leader.beats = 8
    election.interrupt()
    #expect(election.lastWrite(before: leader) == nil)
  }

  @Test("On a store, a slow leader keeps the lead while the lease allows", arguments: [0, 500])
  func election(toleranceMs: Int) {
    var election = StoreElection(heartbeat: 25, timeout: 150)
    election.tolerance = UInt64(toleranceMs)
    var leader = StoreLeader()
    leader.term = 1
    let seizedAt: UInt64? = (1_000...2_000).first { now in
      election.read(leader, began: now, now: now)
      return election.next(isNewcomer: false, peers: 0, now: now) == .seize(beats: 0)
    }
    #expect(seizedAt == UInt64(1_000 + max(150, toleranceMs)))
  }
}
