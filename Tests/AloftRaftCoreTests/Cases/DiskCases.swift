import AloftMembership
import AloftRaft

extension LogCase {
  static let disks = [
    LogCase(fault: .survivesFailedWrite) { world in
      world.form(3, ledBy: 1)
      world.isolate(3)
      world[1].files.failingWrites = 1
      world.propose(to: 1)
      world.run(for: 100 * milliseconds)
      return world[1].isUp ? "it goes on though its disk failed" : nil
    },

    // A former leader comes back while it writes a snapshot, with entries of its own; then it's
    // started again, and another node dies.
    LogCase(fault: .cutsUnrecorded) { world in
      world.form(3, ledBy: 1)
      world[1].holds = .snapshots
      world.commit(80, at: 1)
      world.isolate(1)
      for _ in 0..<20 { world.propose(to: 1) }
      world.run(for: second)
      guard let leader = world.leader else { return "no leader" }
      world.commit(10, at: leader)
      world.join()
      world.run(for: 300 * milliseconds)
      world.isolate(5 - leader)
      world.commit(10, at: leader)
      world.crash(1, power: false)
      world.crash(leader, power: false)
      world.join()
      world[1].holds = nil
      world.start(1)
      guard world.isLed(within: second), let next = world.leader else { return "no leader" }
      world.commit(at: next)
      return nil
    },

    // A sync fails, and the system takes for written what isn't.
    LogCase(fault: .trustsCache) { world in
      world.form(3, ledBy: 1)
      world.isolate(3)
      world[2].files.failingSyncs = 1
      let token = world.propose(to: 1)
      world.run(for: 10 * milliseconds)
      world.start(2)
      _ = world.run(within: second) { world.isCommitted(token) }
      world.crash(2, power: true, done: .none)
      world.start(2)
      world.run(for: 100 * milliseconds)
      return nil
    },

    LogCase(fault: .cutsAtDamage) { world in
      world.form(3, ledBy: 1)
      world.commit(10, at: 1)
      world.run(for: 50 * milliseconds)
      world.crash(2, power: false, done: .none)
      let file = world[2].files.names().first { $0.hasPrefix("log-") }!
      world[2].files.damage(file, at: Int(world[2].files.size(of: file)) / 2)
      let faults = RaftFaults(world.options.faults)
      let found = try? LogRecovery(world[2].files, faults: faults)
      return found == nil ? nil : "it starts without what it had confirmed"
    },

    LogCase(fault: .keepsTornEnd) { world in
      world.form(3, ledBy: 1)
      world[2].holds = .log
      world.propose(to: 1, bytes: 200)
      world.run(for: 10 * milliseconds)
      world.crash(2, power: false, done: .torn)
      world[2].holds = nil
      for _ in 0..<2 {
        world.start(2)
        world.run(for: 100 * milliseconds)
        world.crash(2, power: false, done: .none)
      }
      return nil
    },

    LogCase(fault: .trimsUnsynced) { world in
      world.form(3, ledBy: 1)
      for _ in 0..<8 {
        world.commit(60, at: 1)
        world.crash(2, power: true)
        world.start(2)
      }
      return nil
    },

    // One of two that have an entry loses its disk, and the other one is away.
    LogCase(fault: .votesWithoutLog) { world in
      world.form(3, ledBy: 1)
      world.isolate(3)
      world.commit(5, at: 1)
      for number in [1, 2] { world.crash(number, power: false, done: .none) }
      world[2].losesItsDisk()
      world.join()
      world.start(2)
      world.run(for: second)
      if let leader = world.leader { world.commit(at: leader) }
      world.start(1)
      return world.isLed(within: second) ? nil : "no leader when the other one is back"
    },

    LogCase(fault: .trustsOldDisk) { world in
      world.form(3, ledBy: 1)
      let earlier = world[2].files
      world.isolate(3)
      world.commit(5, at: 1)
      world.crash(2, power: false, done: .none)
      (world[2].files, world[2].mark) = (earlier, LogMark())
      world[2].forgetsWhatWasOnDisk()
      world[2].mayEnd = true
      world.start(2)
      world.run(for: 200 * milliseconds)
      return world[2].isUp ? "it goes on with a disk of an earlier day" : nil
    },

    // One of two that have an entry gets older files, and the other one is away.
    LogCase(fault: .trustsShortLog) { world in
      world.form(3, ledBy: 1)
      let earlier = world[2].files
      world.isolate(3)
      world.commit(5, at: 1)
      for number in [1, 2] { world.crash(number, power: false, done: .none) }
      (world[2].files, world[2].mayEnd) = (earlier, true)
      world[2].forgetsWhatWasOnDisk()
      world.join()
      world.start(2)
      if world.isLed(within: second) { return "a leader without what was acknowledged" }
      world.start(1)
      return world.isLed(within: second) ? nil : "no leader when the other one is back"
    },

    // The same with its whole disk, which no mark can show.
    LogCase(fault: .forgetsAgreed) { world in
      world.form(3, ledBy: 1)
      let earlier = (world[2].files, world[2].mark)
      world.isolate(3)
      world.commit(5, at: 1)
      let last = world.last(of: 1)
      for number in [1, 2] { world.crash(number, power: false, done: .none) }
      (world[2].files, world[2].mark) = earlier
      world[2].forgetsWhatWasOnDisk()
      world.join()
      world.start(2)
      guard world.isLed(within: second) else { return "no leader" }
      world[1].mayEnd = true
      world.start(1)
      world.run(for: second)
      guard world[1].end?.contains("keep its directory") == true else { return "it goes on" }
      return (try? LogRecovery(world[1].files))?.end == last ? nil : "it has given entries up"
    },

    LogCase(fault: .fixedTimeouts) { world in
      world.form(3, ledBy: 1)
      for node in world.nodes { node.diskDelay = 400_000_000...400_000_000 }
      world.delay = 75_000_000...75_000_000
      world.crash(1, power: false)
      return world.isLed(within: 5 * second) ? nil : "no leader with slow disks and long links"
    },

    LogCase(fault: .ignoresLowDisk) { world in
      world.form(3, ledBy: 1)
      world.tell(1, isLow: true)
      world.run(for: second)
      guard let leader = world.leader, leader != 1 else { return "nobody takes its place" }
      let last = world.last(of: 1)
      world.commit(5, at: leader)
      return world.last(of: 1) > last ? "its log grows, and its disk is full" : nil
    },
  ]
}
