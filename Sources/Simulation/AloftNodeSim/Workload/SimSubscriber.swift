import AloftClientCore
import AloftCluster
import AloftMembership
import AloftSession
import AloftSim
import AloftSimRandom

/// Reads one session's outbox to its end, and goes on elsewhere from its last number when its
/// process dies, or just so.
final class SimSubscriber: Activity {
  enum Kind: CaseIterable { case callback, feed, client }

  /// Its subscription at one caller.
  private final class Seat {
    let caller: SimCaller
    var attachment: AnyObject?
    var reader: OutboxReader?
    var isAttached: Bool = false
    /// The store's last loss that all nodes had acted on at its beginning.
    let lossIndex: UInt64

    init(_ caller: SimCaller, in sim: NodeSim) {
      self.caller = caller
      lossIndex = sim.hosts.compactMap { $0.node?.sessions.followers.lossIndex }.min() ?? 0
    }
  }

  private(set) var isOver: Bool = false
  private let kind: Kind
  private let tenancy: Tenancy
  private let era: Era
  private var seat: Seat?
  /// The number of events that it has got, and the next one's number.
  private var got: UInt64 = 0
  private var next: UInt64 = 0

  init(_ kind: Kind, of tenancy: Tenancy, _ era: Era) {
    (self.kind, self.tenancy, self.era) = (kind, tenancy, era)
    attach(afterMs: 0...20)
  }

  // A subscription's callbacks refer to its seat.
  deinit { seat?.attachment = nil }

  private var sim: NodeSim { era.sim }
  private var name: String {
    "the \(kind) reader of tenancy \(tenancy.number) at \(seat?.caller.description ?? "none")"
  }

  var unfinished: String? {
    if isOver { return nil }
    if tenancy.isClosed { return mayMissEnd ? nil : "\(name) isn't told of its session's end" }
    return got < tenancy.published ? "\(name) has \(got) of \(tenancy.published) events" : nil
  }

  /// A snapshot or an image doesn't say that another session has had the name.
  private var mayMissEnd: Bool {
    guard tenancy.isSucceeded, let (since, slot) = tenancy.closing else { return false }
    return max(sim.snapshotRestoredAt, slot.flatMap { sim.imageLoadedAt[$0] } ?? 0) >= since
  }

  // MARK: Subscriptions

  private func attach(afterMs delay: ClosedRange<Int>) {
    era.withCaller(afterMs: delay, as: tenancy.principal, kind == .client ? .client : .node) {
      [self] caller in
      // Who asks for the name now can't know which of its sessions answers.
      guard !tenancy.isClosing else {
        isOver = true
        return
      }
      let seat = Seat(caller, in: sim)
      self.seat = seat
      subscribe(seat, caller.begin("attaching \(name) from \(next)", patienceMs: 1_000))
    }
  }

  private func subscribe(_ seat: Seat, _ call: SimCaller.Call) {
    let access: any SessionAccess<String> = seat.caller.access(as: tenancy.principal)
    guard kind != .feed else {
      let reader = OutboxReader {}
      seat.reader = reader
      seat.attachment = access.follow(
        tenancy.text, from: next, countsAsUse: true, by: reader, milliseconds: 1_000
      ) { [weak self] in
        let outcome: SessionOutcome = call.end($0)
        self?.attached(seat, outcome)
      }
      return
    }
    seat.attachment = access.attach(tenancy.text, from: next, milliseconds: 1_000) {
      [weak self] outcome, _ in
      let outcome: SessionOutcome = call.end(outcome)
      self?.attached(seat, outcome)
    } told: { [weak self] in
      self?.told(seat, $0, $1)
    } ended: { [weak self] code in
      guard let self else { return }
      ended(seat, code, since: sim.world.now)
    }
  }

  private func attached(_ seat: Seat, _ outcome: SessionOutcome) {
    guard seat === self.seat else { return }
    if tenancy.isClosing, outcome.code != .badNumber { return finish() }
    guard outcome.isDone else {
      if !outcome.code.isTemporary { era.violate("\(name) is refused as \(outcome.code)") }
      return move(afterMs: 1...20)
    }
    seat.isAttached = true
    if kind == .feed { poll(seat) }
  }

  private func poll(_ seat: Seat) {
    let last: UInt64 = sim.world.now
    sim.after(ms: 1...6) { [self] in
      guard seat === self.seat, !era.isVoid else { return }
      if seat.caller.isGone { return move(afterMs: 0...20) }
      switch seat.reader?.feed?.read(from: next, bytesMax: .max) {
      case .events(let events, _): for event in events { told(seat, event.number, event.bytes) }
      case .ended(let code): ended(seat, code, since: last)
      case .nothing: break
      case nil: era.violate("\(name) has no feed")
      }
      poll(seat)
    }
  }

  private func leave() {
    guard let seat: Seat = seat.take() else { return }
    let access: any SessionAccess<String> = seat.caller.access(as: tenancy.principal)
    guard !seat.caller.isGone else {
      seat.attachment = nil
      return
    }
    seat.caller.perform { seat.attachment.take().map { access.detach($0) } }
  }

  private func move(afterMs delay: ClosedRange<Int>) {
    leave()
    attach(afterMs: delay)
  }

  private func finish() {
    isOver = true
    leave()
  }

  // MARK: Checks

  private func told(_ seat: Seat, _ number: UInt64, _ event: [UInt8]) {
    guard seat === self.seat, !seat.caller.isGone else { return }
    let words: [UInt64] = SimWords.read(event)
    sim.trace("\(name) gets \(words) as \(number)")
    guard words.first == tenancy.number else {
      if !mayMissEnd { era.violate("\(name) gets an event of the next session") }
      return finish()
    }
    (got, next) = (got + 1, number + 1)
    tenancy.offset = tenancy.offset ?? number &- got
    if words.last != got || number &- got != tenancy.offset {
      era.violate("\(name) gets \(words) with the number \(number) as its event \(got)")
    }
    sim.result.deliveries += 1
    if seat.isAttached, era.isActive, sim.chance(15) { move(afterMs: 0...0) }
  }

  private func ended(_ seat: Seat, _ code: SessionCode, since: UInt64) {
    guard seat === self.seat else { return }
    sim.trace("\(name) ends: \(code)")
    let hasCause: Bool = seat.caller.mayHaveDroppedReaders(since: since)
    // The cluster may also assume a loss where there was none.
    let isLoss: Bool =
      code == .badNumber
      && sim.hosts.contains { $0.node?.core.state.lossIndex ?? 0 > seat.lossIndex }
    if seat.caller.isGone || code == .notAccepting && hasCause || isLoss {
      return move(afterMs: 0...20)
    }
    if !tenancy.isClosing || code != .closed && !mayMissEnd {
      era.violate("\(name) ends as \(code) without that cause")
    } else if got < tenancy.published, !mayMissEnd {
      era.violate("\(name) ends after \(got) of \(tenancy.published) events")
    }
    sim.result.ends += 1
    finish()
  }
}
