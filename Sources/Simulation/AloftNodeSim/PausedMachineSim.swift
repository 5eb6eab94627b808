import AloftClientCore
import AloftCluster
import AloftEngine
import AloftMembership
import AloftSession
import AloftSim

/// A history in which a machine is paused together with its clocks. Its sessions change elsewhere
/// meanwhile, and are then read at it, by its own program and by a client.
package final class PausedMachineSim {
  /// What happens to a session during the pause.
  package enum Change: CaseIterable, Sendable {
    case written, closed, created, recreated
    /// It is written, and the paused node has borrowed a copy.
    case writtenWhileLent
  }

  /// A read that has missed a change which was acknowledged before it began.
  package struct StaleRead: Hashable, Sendable {
    /// What it has missed.
    package let change: Change
    /// Whether a client has made it, and not the node's program.
    package let isOfClient: Bool
  }

  private struct Subject {
    let change: Change
    let name: [UInt8]
    let id: String

    func creation(_ state: [UInt8]) -> SessionOperation {
      .create(SessionOptions(), name: name, state: state)
    }
  }

  private static let principal: String = "alice"
  /// Longer than any lease, and than the failover of a leader.
  private static let pauseMs: Int = 4_000
  private static let patienceMs: UInt32 = 20_000
  private static let old: [UInt8] = [1]
  private static let new: [UInt8] = [2]

  private let sim: NodeSim
  private var unanswered: Int = 0
  private var stale: Set<StaleRead> = []

  /// The seed also chooses the machine.
  package init(seed: UInt64, options: NodeSimOptions) {
    sim = NodeSim(seed: seed, options: options)
  }

  /// The whole history. It is a violation if a request fails.
  package func run(confirmsReads: Bool) throws -> (stale: Set<StaleRead>, violation: String?) {
    for host in sim.hosts { host.start(afterMs: 0...100) }
    sim.expect("no start", sim.unrest)
    let victim: SimHost = sim.hosts[Int(sim.world.seed % UInt64(sim.hosts.count))]
    guard let program: SimCaller = victim.caller, let node: ClusterNode = victim.node,
      let writer: SimCaller = sim.hosts.first(where: { $0 !== victim })?.caller
    else { return ([], sim.end().violation) }
    let client: SimCaller = try connect(to: victim)
    let subjects: [Subject] = Change.allCases.compactMap { subject(for: $0, at: node) }
    for subject in subjects { prepare(subject, by: program) }
    sim.run(ms: 300)
    pause(victim)
    for subject in subjects { change(subject, by: writer) }
    if sim.world.now >= victim.process.frozenUntil { sim.violate("the writes outlast the pause") }
    for subject in subjects {
      for reader in [program, client] {
        read(subject, confirmsReads ? .confirmed : .linearizable, by: reader)
      }
    }
    awaitAnswers()
    client.perform {
      client.client?.close()
      client.loop.requestStop()
    }
    return (stale, sim.end().violation)
  }

  /// Its peers reach it a moment later than its client, so it hears of nothing before the reads.
  private func pause(_ victim: SimHost) {
    victim.pause(ms: UInt64(Self.pauseMs))
    let cutMs: Int = Self.pauseMs + 50
    for host in sim.hosts {
      sim.world.setPath(victim.process, host.process, .silent)
      sim.after(ms: cutMs...cutMs) { [sim] in sim.world.setPath(victim.process, host.process, nil) }
    }
  }

  private func connect(to host: SimHost) throws -> SimCaller {
    var options: ClientOptions = NodeSim.clientOptions(for: [host], as: Self.principal)
    options.silenceMs = 60_000
    return try sim.startClient("client", options)
  }

  /// A session that the node owns, or for a loan one that it doesn't.
  private func subject(for change: Change, at node: ClusterNode) -> Subject? {
    for number in 0..<1_000 {
      let name = [UInt8]("\(change) \(number)".utf8)
      guard let keys = node.sessions.keys, let slot = keys.id(named: name).slot else { break }
      let isOwn: Bool = node.core.state.slots[slot] == node.core.identity.id
      if isOwn == (change == .writtenWhileLent) { continue }
      return Subject(change: change, name: name, id: keys.text(keys.id(named: name)))
    }
    sim.violate("no name suits \(change)")
    return nil
  }

  private func prepare(_ subject: Subject, by caller: SimCaller) {
    if subject.change != .created { write(subject.creation(Self.old), to: subject, by: caller) }
    if subject.change == .recreated { write(.close, to: subject, by: caller) }
    guard subject.change == .writtenWhileLent else { return }
    caller.perform {
      _ = caller.access(as: Self.principal).attach(
        subject.id, from: nil, countsAsUse: true, milliseconds: Self.patienceMs, { _, _ in },
        told: { _, _ in }, ended: { _ in })
    }
    sim.expect("no loan") { caller.node?.sessions.statistics.loans == 0 ? subject.id : nil }
  }

  private func change(_ subject: Subject, by caller: SimCaller) {
    switch subject.change {
    case .written, .writtenWhileLent: write(.put(Self.new), to: subject, by: caller)
    case .closed: write(.close, to: subject, by: caller)
    case .created, .recreated: write(subject.creation(Self.new), to: subject, by: caller)
    }
  }

  private func write(_ operation: SessionOperation, to subject: Subject, by caller: SimCaller) {
    unanswered += 1
    caller.perform { [self] in
      caller.access(as: Self.principal).write(
        subject.id, operation, expected: nil, key: 0, milliseconds: Self.patienceMs
      ) { [self] outcome in
        unanswered -= 1
        if !outcome.isDone { sim.violate("\(operation) fails as \(outcome.code)") }
      }
    }
    awaitAnswers()
  }

  private func read(
    _ subject: Subject, _ consistency: SessionClientCore.Consistency, by caller: SimCaller
  ) {
    unanswered += 1
    caller.perform { [self] in
      let access: any SessionAccess<String> = caller.access(as: Self.principal)
      access.read(subject.id, consistency, milliseconds: Self.patienceMs) { [self] outcome, view in
        unanswered -= 1
        guard outcome.isDone || outcome.code.isAbsent else {
          return sim.violate("\(caller) can't read what was \(subject.change): \(outcome.code)")
        }
        let state: [UInt8]? = view.map { unsafe Array($0.bytes) }
        if state == (subject.change == .closed ? nil : Self.new) { return }
        stale.insert(StaleRead(change: subject.change, isOfClient: caller.client != nil))
      }
    }
  }

  private func awaitAnswers() {
    sim.expect("no answer") { unanswered == 0 ? nil : "\(unanswered) requests wait" }
  }
}
