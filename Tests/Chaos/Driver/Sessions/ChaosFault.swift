import ArgumentParser

import struct AloftAtomics.SplitMix64

/// What can befall the nodes of sessions.
package enum ChaosFault: String, CaseIterable {
  case kill = "kill -9"
  case killLeader = "kill -9 of the leader"
  case stop = "SIGSTOP"
  case lone = "one cut off"
  case apart = "one cut off, not from clients"
  case halves = "cut into halves"
  case deaf = "one hears nobody"
  case disk = "disk of the leader full"
  case two = "kill -9 of two, one after the other"
  case all = "kill -9 of all four"
  case rejected = "links of one rejected"
  case rejectedLeader = "links of the leader rejected"
  case hung = "disk of one hangs"
  case hungLeader = "disk of the leader hangs"
  case slow = "200 ms a sync"
  case burst = "a burst of 12 MB, at 200 ms a sync"
  case far = "150 ms a round trip"
  case throttled = "all stopped for 80 of each 100 ms"
  case rolledBack = "directory of one rolled back"
  case replaced = "one replaced, with an empty disk"
  case lostFlow = "one connection of a link lost"
  case largePackets = "large packets between two lost"
  case oneWay = "one doesn't hear another"
  case lateLeader = "the leader cut off from one, and late"
  case databaseCrash = "kill -9 of the database"
  case databasePause = "SIGSTOP of the database"
  case standbyAway = "kill -9 of the standby"
  case failover = "failover, after cancelled waits for the standby"
  case terminated = "connections to the database terminated"
  case lateStatements = "statements of one delayed"
  case storeless = "one cut off from the database"
  case storelessLeader = "the leader cut off from the database"
  case pgUpgrade = "pg_upgrade"
  case logicalSwitch = "switch to a logical replica"
  case pointInTime = "database restored to an earlier point"
  case cloned = "a node on a clone of the database"
  case newPassword = "a new password"
  case scaledOut = "two more nodes, for a while"
  case scaledIn = "two leave"
  case scaledToZero = "all four leave"

  var needsStore: Bool {
    [
      .databaseCrash, .databasePause, .standbyAway, .failover, .terminated, .lateStatements,
      .storeless, .storelessLeader, .pgUpgrade, .logicalSwitch, .pointInTime, .cloned,
      .newPassword, .scaledOut, .scaledIn, .scaledToZero,
    ].contains(self)
  }

  var needsDisk: Bool {
    [.disk, .hung, .hungLeader, .slow, .burst, .rolledBack, .replaced].contains(self)
  }

  var needsNetwork: Bool {
    [.lone, .apart, .halves, .deaf, .rejected, .rejectedLeader, .far].contains(self)
      || [.lostFlow, .largePackets, .oneWay, .lateLeader].contains(self)
  }

  /// Whether it needs what `script/chaos` compiles from `Tests/Chaos/faults`.
  var needsTools: Bool { [.hung, .hungLeader, .slow, .burst, .far].contains(self) }

  /// How long it lasts. What a cluster notices only after seconds lasts longer.
  var seconds: ClosedRange<Double> {
    switch self {
    case .all: 0.025...0.3
    case .rejected, .rejectedLeader: 0.5...2
    case .hung, .hungLeader, .databasePause, .lateStatements, .storeless: 0.5...8
    case .slow, .far, .throttled, .storelessLeader, .cloned, .scaledOut, .scaledIn: 1...4
    case .lostFlow: 1.5...3
    case .oneWay, .lateLeader, .burst: 2.5...4
    case .largePackets: 4...8
    default: 0.1...1.2
    }
  }

  /// The faults to come: each kind once, in a drawn order, before any comes again.
  package static func draw(
    _ count: Int, of kinds: [ChaosFault], _ random: inout SplitMix64
  ) -> [ChaosFault] {
    var drawn: [ChaosFault] = []
    while drawn.count < count, !kinds.isEmpty { drawn += kinds.shuffled(using: &random) }
    return Array(drawn.prefix(count))
  }
}

extension ChaosFault: ExpressibleByArgument {
  package init?(argument: String) {
    guard let fault = Self.allCases.first(where: { "\($0)" == argument }) else { return nil }
    self = fault
  }

  package static var allValueStrings: [String] { allCases.map { "\($0)" } }
}
