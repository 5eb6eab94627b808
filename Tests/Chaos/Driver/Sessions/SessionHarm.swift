import BenchCluster
import BenchSupport
import Foundation

/// One fault, from its beginning to its end.
final class SessionHarm {
  private let cluster: SessionChaosCluster
  private let fault: ChaosFault
  private let order: [Int]
  /// The nodes that it befalls. Of two, the second one isn't among them: that is another harm.
  let places: [Int]
  private var copy: DirectoryCopy?
  private var guests: [NodeProcess] = []
  /// Whether a node refused to start with its rolled-back directory.
  private(set) var wasRefused = false

  /// - Parameter order: all nodes; the first ones are taken.
  init(_ cluster: SessionChaosCluster, _ fault: ChaosFault, _ order: [Int]) throws {
    self.cluster = cluster
    self.fault = fault
    self.order = order
    places =
      switch fault {
      case .killLeader, .disk, .rejectedLeader, .hungLeader, .storelessLeader, .lateLeader:
        [try cluster.leader() ?? order[0]]
      case .halves, .scaledIn: Array(order[0...1])
      case .all, .slow, .burst, .far, .throttled, .scaledToZero: order
      case .kill, .stop, .lone, .apart, .deaf, .two, .rejected, .hung, .rolledBack, .replaced,
        .databaseCrash, .databasePause, .standbyAway, .failover, .terminated, .lateStatements,
        .storeless, .pgUpgrade, .logicalSwitch, .pointInTime, .cloned, .newPassword, .scaledOut,
        .lostFlow, .largePackets, .oneWay:
        [order[0]]
      }
  }

  /// What takes time and does no harm yet: the disk is filled but for the last piece.
  func prepare() throws {
    guard fault == .disk else { return }
    let path = cluster.path(places[0])
    let free = try FileManager.default.attributesOfFileSystem(forPath: path)[.systemFreeSize]
    try fill(((free as? NSNumber)?.intValue ?? 0) - 48 << 20)
  }

  /// Takes so many bytes of the disk, or all that is free.
  private func fill(_ bytes: Int = .max) throws {
    let file = open(cluster.filler(places[0]), O_WRONLY | O_CREAT, 0o600)
    guard file >= 0 else { throw BenchError("can't fill the disk: errno \(errno)") }
    defer { close(file) }
    let (start, piece) = (lseek(file, 0, SEEK_END), off_t(1 << 20))
    var taken: off_t = 0
    while taken < bytes, posix_fallocate(file, start + taken, piece) == 0 { taken += piece }
  }

  func begin() throws {
    switch fault {
    case .kill, .killLeader, .two, .all: signal(SIGKILL)
    case .stop: signal(SIGSTOP)
    case .lone, .apart, .halves, .deaf:
      // The clients' node is in reach of both sides, or of the greater one.
      let clients = fault == .lone ? [SessionChaosCluster.size] : []
      let others = order.filter { !places.contains($0) } + clients
      let deafened = others.flatMap { other in places.map { (from: other, to: $0) } }
      let unheard = fault == .deaf ? [] : deafened.map { (from: $0.to, to: $0.from) }
      try cluster.cut(deafened + unheard)
    case .lostFlow: try cluster.network?.loseFlow(of: places[0])
    case .largePackets:
      try cluster.network?.loseLargePackets(from: order[1], to: order[0])
      if order[1] < order[2] { try cluster.network?.loseLargePackets(from: order[0], to: order[1]) }
    case .oneWay: try cluster.cut([(from: order[1], to: order[0])])
    case .lateLeader:
      let other: Int = order[0] == places[0] ? order[1] : order[0]
      try cluster.cut([(from: other, to: places[0]), (from: places[0], to: other)])
    case .disk: try fill()
    case .rejected, .rejectedLeader:
      try cluster.network?.reject(places[0], bothWays: order[1] < order[2])
    case .hung, .hungLeader: try delaySyncs(milliseconds: .max)
    case .slow: try delaySyncs(milliseconds: 200)
    case .burst:
      try delaySyncs(milliseconds: 200)
      for node in cluster.nodes { _ = try node.order("burst 750 4000", "bursting") }
    case .far: try cluster.moveApart(roundTripMilliseconds: 150)
    case .throttled: break
    case .rolledBack:
      try cluster.waitForVoters()
      // As a snapshot of its volume would have it.
      signal(SIGSTOP)
      defer { signal(SIGCONT) }
      copy = try DirectoryCopy(cluster.path(places[0]))
    case .replaced:
      try cluster.waitForVoters()
      signal(SIGKILL)
    case .databaseCrash, .databasePause, .standbyAway, .failover, .terminated, .lateStatements,
      .storeless, .storelessLeader, .pgUpgrade, .logicalSwitch, .newPassword:
      try cluster.database?.begin(fault, node: places[0])
    case .cloned: try startClone()
    case .scaledOut:
      guests = try (0..<2).map { try cluster.startGuest($0) }
      for guest in guests { try guest.waitUntilReady() }
    case .scaledIn, .scaledToZero: try dismiss(places.map { cluster.nodes[$0] })
    case .pointInTime: preconditionFailure("DroppedCommits runs this fault")
    }
  }

  /// A node with the cluster's key starts on a copy, and must run there by itself.
  private func startClone() throws {
    try cluster.database?.begin(fault, node: places[0])
    guests = [try cluster.startGuest(2, isOnClone: true)]
    try guests[0].waitUntilReady()
  }

  private func endClone() throws {
    let names: [Substring] = try cluster.client.order("members", "members")
    guard !names.contains("n\(guests[0].index)") else {
      throw BenchError("the node of a clone is a member of the original cluster")
    }
    guests = []
    try cluster.database?.end(fault, node: places[0])
  }

  /// They leave at the same time, as `aloft-node` does at SIGTERM.
  private func dismiss(_ nodes: [NodeProcess]) throws {
    for node in nodes { try node.child.writeLine("leave") }
    for node in nodes { node.child.stop(grace: .seconds(30)) }
  }

  /// Lets it last.
  func hold(seconds: Double) throws {
    if fault.needsStore {
      for _ in 0...Int(seconds * 10) {
        try cluster.database?.disturb(fault)
        Thread.sleep(forTimeInterval: 0.1)
      }
      return
    }
    if fault == .lateLeader {
      for _ in 0..<Int(seconds * 2) {
        signal(SIGSTOP)
        Thread.sleep(forTimeInterval: 0.06)
        signal(SIGCONT)
        Thread.sleep(forTimeInterval: 0.44)
      }
      return
    }
    guard fault == .throttled else { return Thread.sleep(forTimeInterval: seconds) }
    // Out of step: each runs for 20 ms while the others are stopped.
    signal(SIGSTOP)
    for _ in 0..<Int(seconds * 10) {
      for place in places {
        cluster.nodes[place].child.signal(SIGCONT)
        Thread.sleep(forTimeInterval: 0.02)
        cluster.nodes[place].child.signal(SIGSTOP)
        Thread.sleep(forTimeInterval: 0.005)
      }
    }
  }

  private func delaySyncs(milliseconds: UInt32) throws {
    for place in places { try cluster.delaySyncs(of: place, milliseconds: milliseconds) }
  }

  /// The node may refuse the old files, or run with them while clients judge what it does.
  private func rollBack(_ place: Int) throws {
    cluster.nodes[place].child.stop(grace: .zero)
    try copy?.putBack()
    try cluster.restart(place)
    do {
      try cluster.nodes[place].waitUntilReady()
      Thread.sleep(forTimeInterval: 1)
      _ = try cluster.nodes[place].order("state", "state")
    } catch {
      wasRefused = true
    }
  }

  private func signal(_ signal: Int32) {
    for place in places { cluster.nodes[place].child.signal(signal) }
  }

  func end() throws {
    switch fault {
    case .kill, .killLeader, .two, .all, .scaledIn, .scaledToZero:
      for place in places { try cluster.restart(place) }
    case .stop, .throttled: signal(SIGCONT)
    case .lone, .apart, .halves, .deaf, .rejected, .rejectedLeader: try cluster.heal()
    case .lostFlow, .largePackets, .oneWay, .lateLeader: try cluster.heal()
    case .disk: try? FileManager.default.removeItem(atPath: cluster.filler(places[0]))
    case .hung, .hungLeader, .slow, .burst: try delaySyncs(milliseconds: 0)
    case .far: try cluster.network?.bringNear()
    case .rolledBack:
      try rollBack(places[0])
      try cluster.replace(places[0])
    case .replaced: try cluster.replace(places[0])
    case .databaseCrash, .databasePause, .standbyAway, .failover, .terminated, .lateStatements,
      .storeless, .storelessLeader, .pgUpgrade, .logicalSwitch, .newPassword:
      try cluster.database?.end(fault, node: places[0])
    case .cloned: try endClone()
    case .scaledOut: try dismiss(guests)
    case .pointInTime: preconditionFailure("DroppedCommits runs this fault")
    }
  }
}
