import AloftMembership
import AloftRaft

extension LogCase {
  static let elections = [
    LogCase(fault: .votesTwice) { world in
      world.form(3, ledBy: 1)
      let term = world[1].member!.core.term
      // Both stand in the same term, and both ask the third.
      for number in [2, 3] { world.say(.leadNow, term: term, from: 1, to: number) }
      world.run(for: 100 * milliseconds)
      return nil
    },

    LogCase(fault: .speaksBeforeDisk) { world in
      world.form(3, ledBy: 1)
      let term = world[1].member!.core.term
      world[1].holds = .log
      world.cut(2, 3)
      world.say(.leadNow, term: term, from: 1, to: 2)
      world.run(for: 20 * milliseconds)
      // Whoever it has voted for, the disk doesn't know of it.
      world.isolate(2)
      world.crash(1, power: true, done: .none)
      world[1].holds = nil
      world.start(1)
      world.run(for: 5 * milliseconds)
      world.say(.leadNow, term: term, from: 1, to: 3)
      world.run(for: 50 * milliseconds)
      return nil
    },

    LogCase(fault: .claimsUnwritten) { world in
      world.form(3, ledBy: 1)
      world[2].holds = .log
      let stored = world[2].member!.core.stored
      for _ in 0..<5 { world.propose(to: 1) }
      world.run(for: 10 * milliseconds)
      var claim: UInt64 = 0
      world.passes = { from, _, message in
        if from.rawValue == 2, case .ask(let last, _, _, _) = message { claim = max(claim, last) }
        return true
      }
      for number in [1, 3] { world.crash(number, power: false) }
      _ = world.run(within: second) { claim > 0 }
      return claim > stored ? "it claims \(claim), and \(stored) are on its disk" : nil
    },

    LogCase(fault: .refusalHidesTerm) { world in
      world.form(3, ledBy: 1)
      world.crash(2, power: false)
      world.cut(1, 3)
      let term = world[1].member!.core.term
      // One has a longer log, the other a later term.
      for _ in 0..<5 { world.propose(to: 1) }
      world.say(.leadNow, term: term, from: 1, to: 3)
      world.run(for: second)
      world.join()
      return world.isLed(within: second) ? nil : "no leader, though two of three see each other"
    },

    LogCase(fault: .votersAlone) { world in
      world.form(3, ledBy: 1)
      let node = NodeID(rawValue: 3)
      world.change(.assign(node, role: .standby), at: 1)
      world.run(for: 100 * milliseconds)
      // It never hears that it has its vote back.
      world.passes = { _, to, message in
        to != node || !message.entries.contains { $0.kind == .members }
      }
      let change = world.change(.assign(node, role: .voter), at: 1)
      guard world.run(within: second, until: { world.isCommitted(change) }) else {
        return "it doesn't get its vote back"
      }
      world.crash(1, power: false)
      world.passes = nil
      return world.isLed(within: 1_500 * milliseconds) ? nil : "no leader, though two of three live"
    },

    LogCase(fault: .disloyal) { world in
      world.form(3, ledBy: 1)
      let before = world.result.leaders
      // It hears nobody, and is heard.
      world.cut(1, 3, isOneWay: true)
      world.run(for: 2 * second)
      let more = world.result.leaders - before
      return more == 0 ? nil : "\(more) leaders more, though the first one lives"
    },

    LogCase(fault: .votesForOlderLogs) { world in
      world.form(3, ledBy: 1)
      world.isolate(3)
      world.commit(3, at: 1)
      world.crash(1, power: false)
      world.join()
      for _ in 0..<5 {
        guard let term = world[3].member?.core.term else { break }
        world.say(.leadNow, term: term, from: 2, to: 3)
        world.run(for: 20 * milliseconds)
      }
      _ = world.isLed(within: second)
      if let leader = world.leader { world.commit(at: leader) }
      return nil
    },

    LogCase(fault: .leadsAlone) { world in
      world.form(3, ledBy: 1)
      world.isolate(1)
      world.run(for: second)
      return world[1].member!.core.role == .leader ? "it leads, and nobody follows" : nil
    },

    LogCase(fault: .waitsForTheDead) { world in
      world.form(3, ledBy: 3)
      world.crash(3, power: false)
      for number in [1, 2] { world.tell(number, isGone: 3) }
      let isElected = world.run(within: 60 * milliseconds) {
        world.nodes.contains { $0.member?.core.role == .leader }
      }
      return isElected ? nil : "no leader 60 ms after the last one's death was known"
    },
  ]
}
