import AloftMembership
import Testing

/// When a follower reads the store, and when it takes the lead. Times are milliseconds.
struct StoreElectionTests {
  /// A node whose heartbeat is 10 ms, and whose election timeout is 100 ms.
  private struct Follower {
    var election: StoreElection = StoreElection(heartbeat: 10_000_000, timeout: 100_000_000)
    var row: StoreLeader = StoreLeader()
    var isNewcomer: Bool = false
    var peers: Int = 2

    init() {
      (row.term, row.beats, row.last, row.node, row.peers) = (3, 7, 20, NodeID(rawValue: 1), 2)
      read(at: 0)
    }

    @discardableResult
    mutating func read(at time: UInt64, took: UInt64 = 0) -> StoreElection.Step? {
      election.read(row, began: (time - took) * 1_000_000, now: time * 1_000_000)
      return next(at: time)
    }

    mutating func next(at time: UInt64) -> StoreElection.Step? {
      election.next(isNewcomer: isNewcomer, peers: peers, now: time * 1_000_000)
    }

    mutating func hear(at time: UInt64, term: UInt64 = 3, last: UInt64 = 20, isHeir: Bool = false) {
      election.heard(term: term, last: last, isHeir: isHeir, now: time * 1_000_000)
    }
  }

  @Test func theFirstNodeReadsAndThenFounds() {
    var election: StoreElection = StoreElection(heartbeat: 1, timeout: 10)
    #expect(election.next(isNewcomer: true, peers: 0, now: 0) == .follow)
    election.read(StoreLeader(), began: 0, now: 1)
    #expect(election.next(isNewcomer: true, peers: 0, now: 1) == .seize(beats: nil))
  }

  @Test(arguments: [(false, 2, 100), (false, 1, 20), (true, 1, 500)] as [(Bool, UInt8, UInt64)])
  func aLeaderThatStandsStillIsReplaced(isNewcomer: Bool, gone: UInt8, after: UInt64) {
    var node: Follower = Follower()
    node.isNewcomer = isNewcomer
    node.election.isGone(NodeID(rawValue: gone))
    #expect(node.read(at: after - 1) == nil)
    #expect(node.read(at: after) == .seize(beats: 7))
  }

  @Test(arguments: [false, true])
  func aNodeThatLeadersDoNotAwaitLetsTheGracePeriodPass(isHeir: Bool) {
    var node: Follower = Follower()
    node.election.successionDelay = 2_000_000_000
    node.hear(at: 0, isHeir: isHeir)
    #expect(node.read(at: 1_999) == nil)
    #expect(node.read(at: 2_000) == .seize(beats: 7))
  }

  @Test func ownPausesAndASlowStoreAreNotHeldAgainstTheLeader() {
    var node: Follower = Follower()
    #expect(node.next(at: 1_000) == .follow)
    #expect(node.read(at: 1_500, took: 500) == nil)
    node.election.interrupt()
    #expect(node.next(at: 9_000) == .follow)
    #expect(node.read(at: 9_000) == nil)
    #expect(node.read(at: 9_100) == .seize(beats: 7))
  }

  @Test(arguments: [1, 2, 3])
  func anUnheardLeaderGivesWayOnlyToANodeWithMoreLinks(peers: Int) {
    var node: Follower = Follower()
    (node.peers, node.row.beats) = (peers, 8)
    #expect(node.read(at: 299) == nil)
    #expect(node.read(at: 300) == (peers > 2 ? .seize(beats: nil) : nil))
  }

  @Test func aNodeThatHearsTheLeaderReadsOnlyNewsAndOnceASecond() {
    var node: Follower = Follower()
    node.hear(at: 500)
    #expect(node.next(at: 539) == nil)
    #expect(node.next(at: 540) == .follow)
    node.hear(at: 600, last: 21)
    #expect(node.next(at: 600) == .follow)
    node.hear(at: 700, term: 4)
    #expect(node.next(at: 700) == .follow)
    node.hear(at: 999)
    #expect(node.next(at: 999) == nil)
    #expect(node.next(at: 1_000) == .follow)
  }

  @Test func anHeirIsOneForASingleTerm() {
    var node: Follower = Follower()
    node.hear(at: 1, term: 2, isHeir: true)
    #expect(node.next(at: 1) == nil)
    node.hear(at: 2, isHeir: true)
    #expect(node.next(at: 2) == .seize(beats: nil))
    (node.row.term, node.row.beats) = (4, 8)
    #expect(node.read(at: 3) == nil)
  }

  @Test func aMessageShowsThatTheLeaderIsNotGone() {
    var node: Follower = Follower()
    node.election.isGone(NodeID(rawValue: 1))
    node.hear(at: 10)
    #expect(node.read(at: 99) == nil)
  }
}
