import AloftAtomics
import AloftClientCore
package import AloftEngine
package import AloftSession

/// A request on its way to the home loop, and then its answer on the way back.
///
/// It is answered exactly once, also when the node or a loop ends first.
package final class HomeRequest: LoopJob, @unchecked Sendable {
  // @unchecked: the home loop has it until `finish`, and the caller's loop from then on.
  package typealias Request = (ClusterSessions, HomeRequest) -> Void
  package typealias Answer = (SessionOutcome, SessionView?) -> Void

  /// The most frequent request, which needs no closure of its own.
  struct Read {
    let id: SessionID
    let principal: Principal
    let consistency: SessionClientCore.Consistency
    let milliseconds: UInt32

    /// Whether the home loop makes a copy for the next time.
    var wantsCopy: Bool {
      switch consistency {
      case .peek, .describe: false
      case .linearizable, .beforeCreating, .confirmed, .atLeast: !id.isLocal
      }
    }
  }

  private enum Stage {
    case sent
    case begun
    case returning(SessionOutcome, SessionSummary?, state: [UInt8])
    case answered
  }

  private let relay: SessionRelay
  /// Nil if the home loop itself calls `answer`.
  private let origin: EventLoop?
  /// The caller's loop takes it, so that the home loop never releases what it has captured.
  @safe @exclusivity(unchecked) private var answer: Answer?
  @safe @exclusivity(unchecked) private var stage: Stage = .sent
  @safe @exclusivity(unchecked) private var read: Read?
  @safe @exclusivity(unchecked) private var written: UnansweredWrites.Entry?

  init(_ relay: SessionRelay, from origin: EventLoop?, _ answer: @escaping Answer) {
    self.relay = relay
    self.origin = origin
    self.answer = answer
  }

  deinit {
    switch stage {
    case .sent: abandon(.notAccepting)
    case .begun: abandon(.uncertain)
    case .returning: run()
    case .answered: break
    }
  }

  private func abandon(_ code: SessionCode) {
    let delivery = Promise<Void>(ended: ()) { [answer = answer.take()] in
      answer?(SessionOutcome(code), nil)
    }
    origin?.executeUnrefused { delivery.complete(()) }
  }

  func countAsWrite(of id: SessionID) { written = relay.unanswered.insert(id) }

  func sendRead(_ read: Read) {
    self.read = read
    relay.loops.send { self.beginRead() }
  }

  private func beginRead() {
    guard let sessions: ClusterSessions = begin(), let read else { return }
    NodeSessionAccess(sessions, read.principal)
      .read(read.id, read.consistency, milliseconds: read.milliseconds) { self.finishRead($0, $1) }
  }

  private func finishRead(_ outcome: SessionOutcome, _ view: SessionView?) {
    if view != nil, let read, read.wantsCopy { relay.sessions?.owner.cache(read.id) }
    finish(outcome, view)
  }

  /// On the home loop. Returns nil, with the request answered, if the node has ended.
  func begin() -> ClusterSessions? {
    stage = .begun
    if let sessions: ClusterSessions = relay.sessions { return sessions }
    finish(SessionOutcome(.notAccepting))
    return nil
  }

  /// On the caller's loop: passes the answer on.
  package override func run() {
    guard case .returning(let outcome, let summary, let state) = stage, let answer = answer.take()
    else {
      preconditionFailure("a call is answered twice")
    }
    stage = .answered
    guard let summary else { return answer(outcome, nil) }
    unsafe state.withUnsafeBytes { answer(outcome, unsafe SessionView(summary, $0)) }
  }

  /// On the home loop, once.
  package func finish(_ outcome: SessionOutcome, _ view: SessionView? = nil) {
    guard case .begun = stage else { preconditionFailure("a call is finished twice") }
    if let written { relay.unanswered.remove(written) }
    guard let origin else {
      stage = .answered
      answer.take()?(outcome, view)
      return
    }
    stage = .returning(outcome, view?.summary, state: view.map { unsafe Array($0.bytes) } ?? [])
    guard let lane = relay.loops.lane(of: origin) else {
      return origin.executeUnrefused { self.run() }
    }
    lane.fromHome.add(self)
  }
}
