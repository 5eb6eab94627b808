import AloftClusterSim
import AloftMembership
import AloftRaft

extension LogCase {
  static let members = [
    // Ongaro's note of 2015 on changes of one member at a time.
    LogCase(fault: .changesTooEarly, nodes: 5) { world in
      world.form(4, ledBy: 1)
      world.start(5)
      world.passes = { from, to, message in
        from.rawValue != 1 || to.rawValue == 5 || message.entries.isEmpty
      }
      world.change(.add(NodeID(rawValue: 5), role: .voter), at: 1)
      world.run(for: 100 * milliseconds)
      for number in [1, 5] { world.crash(number, power: false, done: .none) }
      world.passes = { from, to, message in
        from.rawValue != 2 || to.rawValue == 3 || message.entries.isEmpty
      }
      world.elect(2)
      world.change(.remove(NodeID(rawValue: 1)), at: 2)
      world.run(for: 50 * milliseconds)
      world.propose(to: 2)
      world.run(for: 50 * milliseconds)
      // Those who know of the one change meet those who know of neither.
      for number in [2, 3] { world.crash(number, power: false, done: .none) }
      world.passes = nil
      for number in [1, 5] { world.start(number) }
      world.run(for: 5 * milliseconds)
      world.elect(1)
      world.commit(at: 1)
      return nil
    },

    LogCase(fault: .demotionTold) { world in
      world.form(3, ledBy: 1)
      world.passes = { _, to, message in to.rawValue == 3 || message.entries.isEmpty }
      world.change(.assign(NodeID(rawValue: 3), role: .standby), at: 1)
      world.run(for: 50 * milliseconds)
      world.crash(1, power: false)
      world.passes = nil
      return world.isLed(within: 2 * second) ? nil : "no leader, though two of three live"
    },

    LogCase(fault: .promotionWaits, nodes: 4) { world in
      world.form(3, ledBy: 1)
      let node = NodeID(rawValue: 4)
      world.change(.add(node, role: .standby), at: 1)
      world.run(for: 50 * milliseconds)
      let change = world.change(.assign(node, role: .voter), at: 1)
      let isAnswered = world.run(within: second) { world.outcomes[change] != nil }
      return isAnswered ? nil : "a member that isn't there is waited for"
    },

    // A change that is taken back when a snapshot has what was before.
    LogCase(fault: .forgetsOldMembers, nodes: 4) { world in
      world.form(3, ledBy: 1)
      world[1].holds = .snapshots
      world.commit(80, at: 1)
      world.isolate(1)
      world.change(.add(NodeID(rawValue: 4), role: .standby), at: 1)
      world.letGo(1)
      world.run(for: second)
      world.join()
      return membersDiffer(world)
    },

    LogCase(fault: .snapshotsNewestMembers, nodes: 4) { world in
      world.form(3, ledBy: 1)
      world.passes = { from, _, message in
        !message.entries.contains { $0.kind == .members } || from.rawValue != 1
      }
      for _ in 0..<100 { world.propose(to: 1) }
      world.change(.add(NodeID(rawValue: 4), role: .standby), at: 1)
      world.run(for: 100 * milliseconds)
      world.crash(1, power: false, done: .none)
      world.passes = nil
      world.run(for: second)
      world.start(1)
      return membersDiffer(world)
    },
  ]

  @Sendable private static func membersDiffer(_ world: LogWorld) -> String? {
    world.run(for: second)
    guard let leader = world.leader else { return "no leader" }
    let (mine, others) = (world[1].member?.core.members, world[leader].member?.core.members)
    return mine == others ? nil : "it knows other members than the others"
  }
}
