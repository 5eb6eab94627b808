import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// The time in which a node can't serve a session isn't idle time.
struct OutageStories {
  private let world = SessionWorld(nodes: 1)
  private var owner: SessionOwner { world.nodes[0].owner }
  private var isOpen: Bool { owner.store.read(world.id(1), by: .anyone).ref != nil }

  private func create(_ options: SessionOptions) {
    #expect(world.ask(world.id(1), .create(options, name: [], state: [])).isDone)
  }

  private func run(seconds: Int, isServing: Bool = true) {
    owner.isAccepting = isServing
    for _ in 0..<10 * seconds {
      owner.noteOutages(now: world.now)
      world.sleep(ms: 100)
    }
  }

  @Test(
    "The idle time begins again after an outage or a freeze", arguments: [2, 60], [false, true])
  func restart(seconds: Int, isFrozen: Bool) {
    create(SessionOptions(idleTimeoutMs: 20_000))
    run(seconds: 15)
    if isFrozen {
      world.now += UInt64(seconds) * 1_000_000_000
    } else {
      run(seconds: seconds, isServing: false)
    }
    run(seconds: 19)
    #expect(isOpen)
    run(seconds: 2)
    #expect(!isOpen)
  }

  @Test("However many outages there are, a session ends after twice its time-out of service")
  func flapping() {
    create(SessionOptions(idleTimeoutMs: 50_000))
    for round in 1...55 {
      run(seconds: 2)
      run(seconds: 3, isServing: false)
      if round == 49 { #expect(isOpen) }
    }
    #expect(!isOpen)
  }

  @Test("Neither a lifetime nor a later idle time is extended", arguments: [false, true])
  func unchanged(isLifetime: Bool) {
    if isLifetime { owner.clockReceived(nil, now: world.now) }
    create(isLifetime ? SessionOptions(lifetimeMs: 17_000) : SessionOptions(idleTimeoutMs: 5_000))
    run(seconds: 1)
    run(seconds: 10, isServing: false)
    run(seconds: 1)
    #expect(owner.touch(world.id(1), by: .anyone, now: world.now).isDone)
    run(seconds: 6)
    #expect(!isOpen)
  }
}
