import AloftClusterSim
import AloftMembership
import AloftRaft
import Testing

/// A member whose node is reading a snapshot.
struct LoadingTests {
  @Test("It asks for no vote until the load is over, however long it has no leader")
  func election() throws {
    let world = LogWorld(seed: 1)
    world.form(3, ledBy: 1)
    var member: RaftMember = try #require(world[2].member)
    func campaigns(afterSeconds seconds: UInt64) -> Bool {
      member.actions = []
      member.tick(now: world.now + seconds * 1_000_000_000)
      return member.actions.contains { if case .send = $0 { true } else { false } }
    }
    member.note(isLoading: true)
    #expect(!campaigns(afterSeconds: 10) && !campaigns(afterSeconds: 20))
    member.note(isLoading: false)
    #expect(campaigns(afterSeconds: 30))
  }
}
