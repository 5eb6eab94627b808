import AloftMembership
import AloftRaft

extension LogCase {
  static let snapshots = [
    LogCase(fault: .installForgets) { world in
      world.form(3, ledBy: 1)
      world.isolate(3)
      world.commit(200, at: 1)
      let late = Late()
      world.passes = { _, _, message in
        if case .piece = message { late.messages.append(message) }
        return true
      }
      world.join()
      world.run(for: second)
      world.passes = nil
      if late.messages.isEmpty { return "no snapshot was sent" }
      world.commit(10, at: 1)
      for message in late.messages {
        world.say(message, term: world[1].member!.core.term, from: 1, to: 3)
        world.run(for: 2 * milliseconds)
      }
      world.run(for: 200 * milliseconds)
      return nil
    },

    LogCase(fault: .dropsEarlyPieces) { world in
      world.form(3, ledBy: 1)
      for _ in 0..<5 {
        world.isolate(3)
        world.commit(150, at: 1)
        world.join()
        let isThere = world.run(within: 250 * milliseconds) { world[3].state == world[1].state }
        if !isThere { return "who was away waits for a snapshot" }
      }
      return nil
    },

    LogCase(fault: .trustsSnapshot) { world in
      world.form(3, ledBy: 1)
      world.commit(300, at: 1)
      world.run(for: 100 * milliseconds)
      world.crash(2, power: false, done: .none)
      let names = world[2].files.names().filter { $0.hasPrefix("snapshot-") }
      guard names.count == 2, let newest = names.max(by: { ($0.count, $0) < ($1.count, $1) })
      else { return "there are \(names)" }
      world[2].files.damage(newest, at: SnapshotHead.bytes + 3)
      world.start(2)
      world.run(for: second)
      return world[2].state == world[1].state ? nil : "it doesn't catch up"
    },

    LogCase(fault: .snapshotNeedsRoom) { world in
      world.form(3, ledBy: 1)
      for node in world.nodes { node.files.isFull = true }
      let isServed = world.commit(200, at: 1)
      for node in world.nodes { node.files.isFull = false }
      if !isServed { return "without room for a snapshot it ends" }
      world.commit(200, at: 1)
      return world[1].files.names().contains { $0.hasPrefix("snapshot-") }
        ? nil : "no snapshot is made when there is room again"
    },
  ]
}
