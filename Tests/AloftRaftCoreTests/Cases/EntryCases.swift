import AloftClusterSim
import AloftMembership
import AloftRaft

extension LogCase {
  static let entries = [
    // Figure 3.7 of the dissertation.
    LogCase(fault: .countsFormerTerms, nodes: 5) { world in
      world.form(5, ledBy: 1)
      world.passes = { from, to, message in message.entries.isEmpty || to.rawValue == 2 }
      // Large enough to be sent by itself.
      world.propose(to: 1, bytes: 290)
      world.run(for: 20 * milliseconds)
      world.crash(1, power: false, done: .none)
      world.isolate(2)
      world.passes = { _, _, message in message.entries.isEmpty }
      world.elect(5)
      world.run(for: 10 * milliseconds)
      world.crash(5, power: false, done: .none)
      world.join()
      world.start(1)
      world.run(for: 5 * milliseconds)
      let term = world[3].member!.core.term
      world.passes = { from, to, message in
        to.rawValue < 4 && !message.entries.contains { $0.term > term }
          || message.entries.isEmpty
      }
      world.elect(1)
      world.run(for: 100 * milliseconds)
      world.crash(1, power: false, done: .none)
      world.isolate(2)
      world.passes = nil
      world.start(5)
      world.run(for: 5 * milliseconds)
      world.elect(5)
      world.commit(at: 5)
      return nil
    },

    LogCase(fault: .countsHalf) { world in
      world.form(3, ledBy: 1)
      world.isolate(1)
      world.propose(to: 1)
      world.run(for: 50 * milliseconds)
      return nil
    },

    LogCase(fault: .countsUnwritten) { world in
      world.form(3, ledBy: 1)
      world.isolate(3)
      world[1].holds = .log
      world.propose(to: 1)
      world.run(for: 50 * milliseconds)
      return nil
    },

    // A slow disk writes the former leader's entries when the new one speaks.
    LogCase(fault: .confirmsOldWrites, nodes: 5) { world in
      overruled(world)
      world.isolate(5)
      for _ in 0..<5 { world.propose(to: 3) }
      world.run(for: 50 * milliseconds)
      world.letGo(2)
      world.run(for: 100 * milliseconds)
      return nil
    },

    LogCase(fault: .commitsBeyondMessage, nodes: 5) { world in
      overruled(world)
      world.letGo(2)
      world.commit(5, at: 3)
      world.run(for: 100 * milliseconds)
      return nil
    },

    LogCase(fault: .cutsWithoutConflict) { world in
      world.form(3, ledBy: 1)
      world.isolate(3)
      let late = Late()
      world.passes = { _, to, message in
        if !message.entries.isEmpty, late.messages.isEmpty { late.messages = [message] }
        return true
      }
      world.commit(5, at: 1)
      world.say(late.messages[0], term: world[1].member!.core.term, from: 1, to: 2)
      world.run(for: 100 * milliseconds)
      return nil
    },

    LogCase(fault: .unboundedMessages) { world in
      world.form(3, ledBy: 1)
      world.isolate(3)
      world.commit(30, at: 1, bytes: 200)
      world.join()
      world.run(for: second)
      let most = world[1].messageBytesMax
      return most > 1_200 ? "a message has \(most) bytes" : nil
    },

    LogCase(fault: .newsWaitForBeat) { world in
      world.form(3, ledBy: 1)
      for turn in 0..<10 {
        world.run(for: UInt64(turn) * 7 * milliseconds)
        world.commit(at: 1)
        let index = world[1].state.index
        let isKnown = world.run(within: 8 * milliseconds) { world[2].state.index == index }
        if !isKnown { return "a follower hears late of what is committed" }
      }
      return nil
    },
  ]

  /// Node 2 has entries of node 1's that nobody else has, on a disk that waits; node 3 leads the
  /// others, and only its beats come to node 2.
  @Sendable private static func overruled(_ world: LogWorld) {
    world.form(5, ledBy: 1)
    world[2].holds = .log
    world.passes = { _, to, message in message.entries.isEmpty || to.rawValue == 2 }
    for _ in 0..<10 { world.propose(to: 1) }
    world.run(for: 20 * milliseconds)
    world.crash(1, power: false, done: .none)
    world.passes = { _, to, message in message.entries.isEmpty || to.rawValue != 2 }
    world.elect(3)
    world.run(for: 100 * milliseconds)
  }
}

/// Messages that come once more.
final class Late: @unchecked Sendable {
  // @unchecked: a world is of one thread.
  var messages: [RaftMessage] = []
}
