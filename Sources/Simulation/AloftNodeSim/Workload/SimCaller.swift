import AloftClientCore
import AloftCluster
import AloftEngine
import AloftSession
import AloftSim

/// A program that uses sessions: in the process of a node, or in one with a client.
final class SimCaller: CustomStringConvertible {
  enum Way {
    case node(ClusterNode)
    case client(SessionClientCore)
  }

  /// A request under way, which has to be answered once and in time.
  final class Call {
    fileprivate let caller: SimCaller
    fileprivate let what: String
    fileprivate let deadline: UInt64
    private var isAnswered: Bool = false

    /// A tick of the node, some preemptions, and the wait for a processor.
    private static let slack: UInt64 = 40_000_000

    fileprivate init(_ caller: SimCaller, _ what: String, deadline: UInt64) {
      (self.caller, self.what, self.deadline) = (caller, what, deadline)
    }

    /// Returns what the program has learnt: nothing, if it was killed before.
    func end(_ outcome: SessionOutcome) -> SessionOutcome {
      let sim: NodeSim = caller.sim
      if isAnswered { sim.violate("\(caller) gets a second answer to \(what)") }
      isAnswered = true
      sim.workload.calls.removeAll { $0 === self }
      if caller.isGone { return SessionOutcome(.uncertain) }
      sim.trace("\(caller) \(what): \(outcome.code) \(outcome.version) \(outcome.rawNumber)")
      let due: UInt64 = max(deadline, caller.process.heldUntil)
      if sim.world.now > due + Self.slack {
        sim.violate("\(caller) is answered \((sim.world.now - due) / 1_000_000) ms late: \(what)")
      }
      return outcome
    }

    var complaint: String { "\(caller) has no answer to \(what)" }
  }

  let description: String
  /// Differs for each process.
  let number: UInt64
  let way: Way
  let loop: EventLoop
  let process: SimProcess
  /// Its process was killed.
  var isGone: Bool = false
  private unowned let sim: NodeSim
  /// Since when its node has accepted nothing.
  private var refusingSince: UInt64?
  /// When its node last returned from being cut off.
  private var returnedAt: UInt64?

  /// A client waits this much longer for its node's answer, which says more than a time-out.
  private static let clientGraceMs: UInt64 = 50
  /// A little less than the time after which a node that is cut off ends its subscriptions.
  private static let cutOffMin: UInt64 = 9_000_000_000

  init(_ name: String, _ way: Way, on loop: EventLoop, in sim: NodeSim) {
    (description, self.way, self.loop, self.sim) = (name, way, loop, sim)
    number = sim.workload.unique()
    (process, refusingSince) = (sim.world.driver(of: loop).process, sim.world.now)
  }

  var node: ClusterNode? { if case .node(let node) = way { node } else { nil } }
  var client: SessionClientCore? { if case .client(let client) = way { client } else { nil } }

  /// A client without a prefix token has one principal, whichever is named.
  func access(as principal: String) -> any SessionAccess<String> {
    switch way {
    case .node(let node): NamedSessionAccess(node, principal: Array(principal.utf8))
    case .client(let client):
      ClientAccess(client, as: client.options.token.isPrefix ? principal : nil)
    }
  }

  /// Nil for a client, and for a node that isn't a member yet.
  func text(ofSessionNamed name: [UInt8]) -> String? {
    node?.sessions.keys.map { $0.text($0.id(named: name)) }
  }

  /// Calls `body` in a turn of its loop.
  func perform(_ body: @escaping () -> Void) { sim.world.perform(on: loop, body) }

  /// A request is made now.
  func begin(_ what: String, patienceMs: UInt32) -> Call {
    let waitMs: UInt64 = UInt64(patienceMs) + (client == nil ? 0 : Self.clientGraceMs)
    let call = Call(self, what, deadline: sim.world.now + waitMs * 1_000_000)
    sim.workload.calls.append(call)
    if !isGone { sim.trace("\(self) asks for \(what) within \(patienceMs) ms") }
    return call
  }

  func note(isAccepting: Bool) {
    if isAccepting, isCutOff { returnedAt = sim.world.now }
    refusingSince = isAccepting ? nil : refusingSince ?? sim.world.now
  }

  /// Whether its node has had a cause to end subscriptions as `notAccepting`, at any time from
  /// `since` on. A reader that polls learns of the end later, maybe when the cause is gone.
  func mayHaveDroppedReaders(since: UInt64) -> Bool {
    guard let node else { return isGone }
    return isGone || node.isStopped || isCutOff || returnedAt.map { $0 >= since } == true
  }

  private var isCutOff: Bool { refusingSince.map { sim.world.now > $0 + Self.cutOffMin } == true }
}
