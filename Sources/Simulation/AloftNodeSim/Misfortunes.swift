import AloftCluster
import AloftMembership
import AloftSim
import AloftSimRandom

/// The random faults of a history, and what operators do meanwhile.
final class Misfortunes {
  private unowned let sim: NodeSim
  private var isHealed: Bool = false
  /// Nothing else happens until then.
  private var calmUntil: UInt64 = 0
  private var linkMends: [() -> Void] = []

  init(_ sim: NodeSim) {
    self.sim = sim
    // Reports of service begin when sessions have been idle for a while.
    if sim.database?.standby == .asynchronous, sim.chance(30) {
      calmUntil = .max
      sim.after(ms: 2_000...2_300) { self.lagQuietly() }
    }
    plan()
  }

  private func plan() {
    sim.after(ms: sim.options.hasHardships ? 20...2_000 : 20...600) { [self] in
      guard !isHealed else { return }
      if sim.world.now >= calmUntil, let host: SimHost = sim.pick(sim.hosts) { strike(host) }
      plan()
    }
  }

  private func time(inMs range: ClosedRange<Int>) -> UInt64 {
    sim.world.now + UInt64(sim.world.random.in(range)) * 1_000_000
  }

  private func strike(_ host: SimHost) {
    if sim.options.hasHardships, sim.chance(20) { return spoilLink(of: host) }
    if sim.options.hasHardships, sim.chance(50) { return burden(host) }
    if sim.options.hasMoves, sim.chance(80) { return unsettle(host) }
    switch sim.world.random.below(16) {
    case 0, 1, 2:
      // One that is leaving wouldn't know that it has left.
      guard !host.isLeaving else { return }
      if sim.chance(40) { reboot(host) } else { restart(host) }
    case 3, 4:
      host.process.frozenUntil = max(host.process.frozenUntil, time(inMs: 10...800))
      sim.trace("\(host) is stopped")
    case 5: cut(host, from: sim.hosts.map(\.process), .rejected)
    case 6: cut(host, from: sim.hosts.map(\.process), .silent)
    case 7: cut(host, from: processes.filter { _ in sim.chance(40) }, .silent)
    case 8: operate(at: host)
    case 9: retire(host)
    case 10: healNetwork()
    default: if let database = sim.database { harm(database, host) } else { harm(host.disk) }
    }
  }

  // MARK: Machines and the network

  private var processes: [SimProcess] { sim.hosts.map(\.process) + sim.workload.clientProcesses }

  private func restart(_ host: SimHost) {
    let pauseMs: Int = sim.world.random.in(1...900)
    host.kill("killed")
    host.start(afterMs: pauseMs...pauseMs)
    guard let database = sim.database, sim.chance(30) else { return }
    // The node may have read the log by then, but not its own admission.
    sim.after(ms: pauseMs + 20...pauseMs + 60) { [self] in
      sim.trace("\(host) loses the database")
      database.unreachableUntil[host.number] = time(inMs: 50...1_000)
    }
  }

  private func reboot(_ host: SimHost) {
    // Only a node that returns before it is declared dead gets its former clock's stamps back.
    let pauseMs: Int = sim.world.random.in(sim.chance(70) ? 1...100 : 1...900)
    // Until then no kernel closes its connections or refuses new ones, which would betray its end.
    cut(host, from: processes, .silent, forMs: pauseMs + 1...pauseMs + 1)
    host.reboot()
    host.start(afterMs: pauseMs...pauseMs)
    guard sim.chance(60) else { return }
    // With slow disks it gets heartbeats for its former incarnation, while its admission is stored.
    for other in sim.hosts { other.disk.delay = 30_000_000...60_000_000 }
    sim.after(ms: pauseMs + 300...pauseMs + 600) { [self] in
      for other in sim.hosts { other.disk.delay = SimVolume.usualDelay }
      guard !isHealed, sim.world.now >= calmUntil else { return }
      // A lease that is too long shows only when nobody renews it.
      cut(host, from: sim.hosts.map(\.process), .silent, forMs: 400...2_000)
    }
  }

  private func cut(
    _ host: SimHost, from others: [SimProcess], _ fault: SimPathFault,
    forMs duration: ClosedRange<Int> = 50...2_000
  ) {
    sim.trace("\(others.count) paths of \(host) are \(fault)")
    for other in others { sim.world.setPath(host.process, other, fault) }
    sim.after(ms: duration) { [self] in
      sim.trace("those paths of \(host) heal")
      for other in others { sim.world.setPath(host.process, other, nil) }
    }
  }

  private func spoilLink(of host: SimHost) {
    guard let fault: LinkFault = sim.pick(LinkFault.allCases),
      let other: SimProcess = sim.pick(processes.filter { $0 !== host.process })
    else { return }
    sim.trace("a link of \(host) has the fault \(fault)")
    let mend: () -> Void = fault.begin(between: host.process, other, in: sim)
    linkMends.append(mend)
    sim.after(ms: 500...6_000, mend)
  }

  private func healNetwork() {
    sim.trace("the network heals")
    while let mend: () -> Void = linkMends.popLast() { mend() }
    for host in sim.hosts {
      for other in processes { sim.world.setPath(host.process, other, nil) }
    }
  }

  private func harm(_ disk: SimVolume) {
    switch sim.world.random.below(8) {
    case 0: disk.isFull = true
    case 1, 2: disk.delay = 1_000_000...60_000_000
    default: return
    }
    sim.trace("a disk is \(disk.isFull ? "full" : "slow")")
    sim.after(ms: 50...1_500) { (disk.isFull, disk.delay) = (false, SimVolume.usualDelay) }
  }

  private func burden(_ host: SimHost) {
    switch sim.world.random.below(5) {
    case 0: host.disk.hangsUntil = time(inMs: 500...6_000)
    case 1: host.process.distance = UInt64(sim.world.random.in(5_000_000...60_000_000))
    case 2: host.process.throttle = UInt64(sim.world.random.below(100_000_000))
    default: return relieve(host)
    }
    sim.trace("\(host) has a hardship")
  }

  /// Messages about loans meet those about slots, or are lost.
  private func unsettle(_ host: SimHost) {
    guard sim.chance(70) else {
      return cut(host, from: sim.pick(sim.hosts).map { [$0.process] } ?? [], .rejected)
    }
    let far: SimHost? = sim.hosts.first(where: \.isFront) ?? sim.pick(sim.hosts)
    for other in sim.hosts { other.process.distance = other === far ? 40_000_000 : 0 }
    guard !host.isFront else { return }
    let weight = UInt16(sim.chance(50) ? 10 : 1_000)
    sim.trace("\(host) gets the weight \(weight), while \(far?.description ?? "none") is far")
    host.perform { $0.request(.setWeight(name: host.name, weight)) { _ in } }
  }

  private func relieve(_ host: SimHost) {
    (host.disk.hangsUntil, host.process.distance, host.process.throttle) = (0, 0, nil)
  }

  // MARK: Operators

  private func operate(at host: SimHost) {
    guard let target: SimHost = sim.pick(sim.hosts) else { return }
    var request: ClusterRequest = .setWeight(
      name: target.name, UInt16(sim.world.random.in(50...200)))
    if sim.chance(30), sim.hosts.count > 1 {
      request = .declareDead(name: target.name)
    } else if sim.chance(30), target.number > 0 {
      (request, target.isDrained) = (.setDraining(name: target.name, sim.chance(70)), true)
    }
    sim.trace("\(host) is asked for \(request)")
    host.perform { $0.request(request) { _ in } }
  }

  /// A node leaves, or loses its disk. No log survives that beside every other fault.
  private func retire(_ host: SimHost) {
    guard sim.hosts.count > 2, host.number > 0, sim.unrest() == nil,
      sim.hosts.allSatisfy({ !$0.isLeaving && !$0.isDrained && !$0.disk.isFull }),
      sim.database != nil || host.node?.core.voters.count ?? 0 >= 3
    else { return }
    healNetwork()
    calmUntil = time(inMs: 1_500...1_500)
    guard sim.chance(50) else { return host.replace("lost for good") }
    sim.trace("\(host) leaves")
    host.isLeaving = true
    host.perform {
      $0.request(.leave) { if $0 == .needed || $0 == .busy { host.isLeaving = false } }
    }
  }

  // MARK: The database

  private func harm(_ database: SimDatabase, _ host: SimHost) {
    let kind: Int = sim.world.random.below(7)
    sim.trace("the database has fault \(kind), for \(host)")
    switch kind {
    case 0: database.downUntil = time(inMs: 10...1_000)
    case 1: database.lockedUntil = time(inMs: 10...1_500)
    case 2: database.unreachableUntil[host.number] = time(inMs: 50...2_000)
    case 3:
      database.latency = 1_000_000...20_000_000
      sim.after(ms: 50...1_000) { database.latency = SimDatabase.usualLatency }
    case 4:
      database.lostAnswers = 10
      sim.after(ms: 50...1_000) { database.lostAnswers = 0 }
    case _ where database.standby == .synchronous: promote()
    case _ where !database.isLagging:
      database.beginLag()
      sim.after(ms: 1...1_000) { [self] in if database.isLagging { promote() } }
    default: break
    }
  }

  /// The standby lacks a time in which nobody has written.
  private func lagQuietly() {
    guard !isHealed else { return }
    sim.workload.isPaused = true
    sim.after(ms: 100...100) { [self] in
      guard !isHealed else { return }
      sim.database?.beginLag()
      sim.after(ms: 600...1_200) { [self] in
        if sim.database?.isLagging == true { promote() }
        (sim.workload.isPaused, calmUntil) = (false, 0)
      }
    }
  }

  private func promote() { sim.database?.promote(afterMs: sim.world.random.in(0...500)) }

  // MARK: The end

  func heal() {
    isHealed = true
    healNetwork()
    sim.workload.isPaused = false
    if sim.database?.isLagging == true { promote() }
    for host in sim.hosts {
      relieve(host)
      host.start(afterMs: 0...100)
    }
  }
}
