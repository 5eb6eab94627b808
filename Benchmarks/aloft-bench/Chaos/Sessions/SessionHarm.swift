import Foundation

/// What can befall the nodes of sessions.
enum ChaosFault: String, CaseIterable {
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

  var needsNetwork: Bool { [.lone, .apart, .halves, .deaf].contains(self) }
}

/// One fault, from its beginning to its end.
struct SessionHarm {
  private let cluster: SessionChaosCluster
  private let fault: ChaosFault
  private let order: [Int]
  /// The nodes that it befalls. Of two, the second one isn't among them: that is another harm.
  let places: [Int]

  /// - Parameter order: all nodes; the first ones are taken.
  init(_ cluster: SessionChaosCluster, _ fault: ChaosFault, _ order: [Int]) throws {
    self.cluster = cluster
    self.fault = fault
    self.order = order
    places =
      switch fault {
      case .killLeader, .disk: [try cluster.leader() ?? order[0]]
      case .halves: Array(order[0...1])
      case .all: order
      case .kill, .stop, .lone, .apart, .deaf, .two: [order[0]]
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
    case .disk: try fill()
    }
  }

  private func signal(_ signal: Int32) {
    for place in places { cluster.nodes[place].child.signal(signal) }
  }

  func end() throws {
    switch fault {
    case .kill, .killLeader, .two, .all: for place in places { try cluster.restart(place) }
    case .stop: signal(SIGCONT)
    case .lone, .apart, .halves, .deaf: try cluster.heal()
    case .disk: try? FileManager.default.removeItem(atPath: cluster.filler(places[0]))
    }
  }
}
