import AloftClientCore
import AloftCluster
import AloftSession
import AloftSim
import AloftSimRandom

/// A program that uses a ledger all the time, mostly attached to it, so that its node holds a
/// copy. After a while someone writes from elsewhere. That suspends the ledger's loans, so
/// the program soon goes on with a new one.
final class SimHolder {
  private enum Stage {
    case busy
    /// It doesn't write, so its node keeps the copy whatever happens to the links.
    case reading
    /// The same, while another one writes.
    case disturbed
    case over
  }

  private let era: Era
  private let ledger: SimLedger
  /// Otherwise its loans are timed.
  private let attaches: Bool
  private var attachment: AnyObject?
  private var stage: Stage
  /// The latest term of the ledger's owner that any node has known.
  private var term: UInt64?

  /// It lives as long as it has something to do.
  @discardableResult
  init(_ era: Era) {
    (self.era, ledger) = (era, era.sim.workload.addLedger())
    stage = era.sim.chance(30) ? .reading : .busy
    attaches = era.sim.chance(70)
    create()
  }

  private var sim: NodeSim { era.sim }

  private func create() {
    guard era.isActive else { return }
    guard ledger.isMade else { return ledger.use(then: create) }
    move()
    sim.after(ms: 50...900, writeElsewhere)
  }

  private func writeElsewhere() {
    guard stage == .busy || stage == .reading else { return }
    stage = .disturbed
    era.withCaller(afterMs: 0...0, as: ledger.principal, .node) { [self] writer in
      guard era.isActive else { return }
      ledger.append(at: writer) { [self] in
        sim.after(ms: 20...100) { [self] in
          stage = .over
          SimHolder(era)
        }
      }
    }
  }

  /// A write that waits for the next owner gets there before the holder's attachment.
  private func watchOwner() {
    let terms: [UInt64] = sim.hosts.compactMap { host in
      ledger.id(at: host).flatMap { host.node?.sessions.owner.term(of: $0) }
    }
    if let term, terms.contains(where: { $0 > term }) { writeElsewhere() }
    term = term ?? terms.max()
  }

  // MARK: The attachment

  private func move() {
    era.withCaller(afterMs: 0...2, as: ledger.principal, sim.chance(80) ? .node : .client) {
      [self] in
      attach(at: $0)
      step(at: $0)
    }
  }

  private func attach(at caller: SimCaller) {
    guard era.isActive, attaches else { return }
    let call: SimCaller.Call = caller.begin("attaching a holder", patienceMs: 1_000)
    attachment = caller.access(as: ledger.principal).attach(
      ledger.text ?? "", from: nil, milliseconds: 1_000, { outcome, _ in _ = call.end(outcome) },
      told: { _, _ in }, ended: { _ in })
  }

  private func detach(at caller: SimCaller) {
    if let attachment = attachment.take() { caller.access(as: ledger.principal).detach(attachment) }
  }

  // MARK: Requests

  private func step(at caller: SimCaller) {
    guard era.isActive, stage != .over else { return detach(at: caller) }
    watchOwner()
    switch sim.workload.isPaused || stage != .busy ? 99 : sim.world.random.below(100) {
    case 0:
      detach(at: caller)
      return move()
    case 1..<5:
      // The answer to its recall may meet the next loan.
      detach(at: caller)
      sim.after(ms: 0...4) { [self] in
        perform(at: caller) { [self] in
          attach(at: caller)
          step(at: caller)
        }
      }
      return
    case 5..<15:
      for _ in 0..<sim.world.random.in(1...2) { ledger.append(at: caller) {} }
      ledger.read(at: caller) {}
    case 15..<20:
      // The write may meet the loan that the second read brings.
      ledger.read(at: caller) { [self] in if era.isActive { ledger.append(at: caller) {} } }
      ledger.read(at: caller) {}
    default: ledger.read(at: caller) {}
    }
    sim.after(ms: 0...14) { [self] in perform(at: caller) { [self] in step(at: caller) } }
  }

  private func perform(at caller: SimCaller, _ body: @escaping () -> Void) {
    guard !era.isVoid else { return }
    guard caller.isGone else { return caller.perform(body) }
    attachment = nil
    move()
  }
}
