import AloftCluster
import AloftEngine
import AloftLinks
import AloftMembership
import AloftSim
import AloftSimRandom

/// A fault that a `DepartureSim` must find.
package enum DepartureFault: String, CaseIterable, Sendable {
  /// A node ends its links without a farewell.
  case stopsWithoutFlush
  /// A message that finds no handler is acknowledged.
  case dropsWithoutHandler
  /// Messages that are given up aren't reported.
  case forgetsSilently
  /// The end of a call isn't reported to its handler.
  case outlivesCaller
}

/// A history of whole nodes that call each other and send messages of all kinds, until one departs
/// at a random moment. Its law: what was accepted is delivered or reported, and with ample time
/// nothing is reported.
package final class DepartureSim {
  enum Ending: CaseIterable {
    /// The runtime shuts down, with all the time that it needs or with hardly any.
    case ampleShutdown, hastyShutdown
    /// The program stops the node, or has it leave.
    case stop, leave
    /// The process is killed, and the node is forgotten.
    case death
  }

  let sim: NodeSim
  let ledger = TrafficLedger()
  let fault: DepartureFault?
  let leaver: SimHost
  /// Some of the leaver's own calls take seconds, instead of some of those that it answers.
  let hasSlowPeers: Bool
  /// The number of each host's node, as the programs know it.
  private(set) var ids: [Int: NodeID] = [:]
  /// The cluster has started.
  private(set) var isUnderWay: Bool = false
  private let ending: Ending
  private var programs: [SimProgram] = []
  private var report = ShutdownReport()

  package init(seed: UInt64, options: NodeSimOptions, fault: DepartureFault?) {
    let endings: [Ending] = Ending.allCases + [.ampleShutdown, .ampleShutdown]
    ending = endings[Int(seed % UInt64(endings.count))]
    hasSlowPeers = Int(seed % UInt64(endings.count)) == endings.count - 1
    var options: NodeSimOptions = options
    // The others have to agree on a death.
    options.nodes = ending == .death ? 3 : 2 + Int(seed % 2)
    options.loops = 1 + Int(seed % 3)
    options.hasFrontNode = false
    sim = NodeSim(seed: seed, options: options)
    self.fault = fault
    leaver = sim.hosts[sim.world.random.in(options.nodes == 2 ? 1...1 : 0...2)]
  }

  package func run() -> NodeSimResult {
    for host in sim.hosts {
      host.onProgramLaunch = { [unowned self] process in
        programs.append(SimProgram(programs.count, host, process, in: self))
        if isUnderWay { programs.last?.beginSending() }
      }
      host.start(afterMs: 0...100)
    }
    sim.expect("no start") { sim.unrest() ?? (sim.hasAllVoters ? nil : "not all vote") }
    if sim.result.violation == nil { live() }
    for program in programs { program.isKilled = true }
    sim.result.deliveries = ledger.items.count { $0.deliveries > 0 }
    sim.result.reported =
      report.nodeMessages + report.calls + ledger.undelivered.values.reduce(0, +)
    return sim.end()
  }

  private func live() {
    isUnderWay = true
    for host in sim.hosts { ids[host.number] = host.node?.core.identity.id }
    guard let departing: SimProgram = programs.first(where: { $0.host === leaver }) else { return }
    leaver.process.distance = sim.chance(40) ? UInt64(sim.world.random.in(0...8_000_000)) : 0
    for program in programs { program.beginSending() }
    sim.run(ms: sim.world.random.in(10...150))
    if sim.database == nil, sim.chance(30) {
      for host in sim.hosts where host !== leaver { host.disk.delay = 5_000_000...30_000_000 }
    }
    sim.trace("\(leaver) ends by \(ending)")
    sim.world.perform(on: departing.process.loops[0]) { [self] in depart(departing) }
    sim.expect("no departure") { leaver.node == nil ? nil : "\(leaver) still runs" }
    // It may return before the others have agreed that it is down.
    if sim.chance(50) { sim.run(ms: sim.world.random.in(10...100)) }
    if ending == .death {
      forget()
    } else if ending != .leave, sim.database == nil {
      leaver.start(afterMs: 0...0)
      sim.expect("no return", sim.unrest)
    } else if ending == .stop || ending == .hastyShutdown {
      // On a store its lease runs out, and it never returns.
      forget()
    }
    for program in programs { program.isSending = false }
    sim.run(ms: 3_000) { complaint(about: departing) == nil }
    if let complaint: String = complaint(about: departing) {
      sim.violate("\(ending): \(complaint)")
    }
  }

  /// On the program's first loop.
  private func depart(_ program: SimProgram) {
    let node: ClusterNode = program.process.node
    for _ in 0..<sim.world.random.below(12) { program.sendBurst(on: node.endpoint.loop) }
    switch ending {
    case .ampleShutdown: shutDown(withinMs: 3_600_000)
    case .hastyShutdown:
      // Some of them are so far away that even the last moment isn't enough.
      if sim.chance(50) { leaver.process.distance = 80_000_000 }
      shutDown(withinMs: UInt64(sim.world.random.in(1...30)))
    case .stop:
      node.endpoint.onEnd = { [unowned self] _ in shutDown(withinMs: 3_600_000) }
      node.endpoint.loops.send { node.departure.flush(.stop) { node.stop {} } }
    case .leave:
      leaver.onLeft = {}
      node.endpoint.onEnd = { [unowned self] _ in shutDown(withinMs: 3_600_000) }
      node.endpoint.loops.send { node.request(.leave) { _ in } }
    case .death:
      for host in sim.hosts where host !== leaver { program.send(.call, to: host, isEndless: true) }
      sim.after(ms: 0...20) { [self] in
        program.isKilled = true
        leaver.kill("killed")
      }
    }
  }

  private func shutDown(withinMs limit: UInt64) {
    leaver.shutDown(withinMs: limit) { [unowned self] in
      report = $0
      leaver.process.distance = 0
    }
  }

  private func forget() {
    let others: [SimProgram] = programs.filter { $0.host !== leaver }
    func status(at program: SimProgram) -> MemberStatus? {
      ids[leaver.number].flatMap { program.process.node.core.state[$0]?.status }
    }
    sim.expect("not forgotten") {
      if others.allSatisfy({ status(at: $0) == .left }) { return nil }
      if status(at: others[0]) == .down {
        others[0].host.perform { [leaver] in $0.request(.forget(name: leaver.name)) { _ in } }
      }
      return "\(leaver) is a member"
    }
    sim.run(ms: 100)
    for program in others {
      program.host.perform { [self] _ in
        if program.send(.acknowledged, to: leaver) {
          sim.violate("a forgotten node gets a message")
        }
      }
    }
    sim.run(ms: 10)
  }

  // MARK: The law

  private func complaint(about departed: SimProgram) -> String? {
    if let item = ledger.items.first(where: { $0.deliveries > 1 }) { return "twice: \(item)" }
    if let program = programs.first(where: { !$0.isKilled && !$0.openCalls.isEmpty }) {
      return "\(program.openCalls.count) calls at \(program.host) outlive their callers"
    }
    return complaintAboutAcknowledged() ?? complaintAboutMessages(departed)
      ?? complaintAboutCalls(departed)
  }

  private func complaintAboutAcknowledged() -> String? {
    let missing: [TrafficLedger.Item] = ledger.missing(.acknowledged)
    let mayReport: Bool = ending == .hastyShutdown || ending == .death
    for program in programs where !program.isKilled {
      let lost: Int = missing.count { $0.origin == program.number }
      let reported: Int = ledger.undelivered[program.number] ?? 0
      let accepted: Int = ledger.items.count {
        $0.kind == .acknowledged && $0.origin == program.number
      }
      guard lost > reported || reported > (mayReport ? accepted : 0) else { continue }
      return "\(lost) acknowledged messages of \(program.host) are lost, \(reported) reported"
    }
    return nil
  }

  /// Those that are sent at most once are lost with a receiver that is cut off.
  private func complaintAboutMessages(_ departed: SimProgram) -> String? {
    let missing: [TrafficLedger.Item] = ledger.missing(.message) + ledger.missing(.post)
    switch ending {
    case .death: return nil
    case .hastyShutdown:
      let lost: Int = missing.count { $0.origin == departed.number }
      let acknowledged: Int = ledger.undelivered[departed.number] ?? 0
      guard lost + acknowledged > report.nodeMessages else { return nil }
      return "\(lost + acknowledged) messages are lost, but it has \(report)"
    case .ampleShutdown, .stop, .leave:
      if let item: TrafficLedger.Item = missing.first {
        return "\(missing.count) messages are lost, such as \(item)"
      }
      return report.isClean ? nil : "with ample time it has \(report)"
    }
  }

  private func complaintAboutCalls(_ departed: SimProgram) -> String? {
    let calls: [TrafficLedger.Item] = ledger.items.filter {
      $0.kind == .call && !programs[$0.origin].isKilled
    }
    if let call = calls.first(where: { $0.outcome == nil }) { return "a call never ends: \(call)" }
    let failed: [TrafficLedger.Item] = calls.filter { $0.outcome != "reply" }
    switch ending {
    case .ampleShutdown: return failed.first.map { "\(failed.count) calls fail, such as \($0)" }
    case .hastyShutdown where departed.callsCutOff != report.calls:
      return "\(departed.callsCutOff) calls are given up, but it has \(report)"
    case .hastyShutdown, .stop, .leave, .death: return nil
    }
  }
}
