import AloftCluster
import AloftEngine
import AloftLinks
import AloftMembership
import AloftQueue
import AloftRegistry
import AloftSim
import AloftSimRandom

/// The program of one process in a `DepartureSim`. It keeps sending messages of all kinds and
/// calls to the other nodes, from all of its loops, and handles theirs.
@safe
final class SimProgram: ChannelTaker {
  private final class Inbox: MailboxHandler, @unchecked Sendable {
    // @unchecked: a world has one thread.
    private let ledger: TrafficLedger

    init(_ ledger: TrafficLedger) { self.ledger = ledger }

    override func received(_ mailbox: MailboxID, _ message: consuming Message) {
      ledger.noteDelivered(unsafe message.withUnsafeBytes { unsafe $0.loadUnaligned(as: Int.self) })
    }
  }

  /// Counts the processes of a history.
  let number: Int
  let host: SimHost
  let process: SimHost.Launch
  /// The other nodes' calls that are neither answered nor cancelled.
  private(set) var openCalls: [CallKey: Int] = [:]
  /// Calls in both directions that were given up because this node stopped.
  private(set) var callsCutOff: Int = 0
  /// The process is dead, or has stopped sending.
  var isKilled: Bool = false
  var isSending: Bool = true
  private unowned let owner: DepartureSim
  private var hasHandlers: Bool

  /// Identifies a call when it is cancelled.
  struct CallKey: Hashable {
    let number: UInt64
    let link: UInt64

    init(_ call: NodeCall) {
      number = call.words.0
      link = call.words.1
    }
  }

  private var sim: NodeSim { owner.sim }
  private var ledger: TrafficLedger { owner.ledger }
  private var node: NodeEndpoint { process.node.endpoint }

  /// Called on the program's first loop, before any link comes up.
  init(_ number: Int, _ host: SimHost, _ process: SimHost.Launch, in owner: DepartureSim) {
    self.number = number
    self.host = host
    self.process = process
    self.owner = owner
    // As a program does that sets them when `join` has returned.
    hasHandlers = !owner.isUnderWay || owner.sim.chance(30)
    node.channelTaker = self
    node.awaitsHandlers = true
    unsafe node.onCall = { [unowned self] call, bytes in
      called(call, number: unsafe bytes.loadUnaligned(as: Int.self))
    }
    node.onCancelled = { [unowned self] in cancelled($0) }
    if owner.fault == .stopsWithoutFlush {
      process.node.departure.stop = { [home = process.node] in home.stop {} }
    }
    openInbox()
    guard !hasHandlers else { return }
    later(ms: 20...400) { [self] in
      hasHandlers = true
      node.links.offerWithheld()
    }
  }

  private func later(ms: ClosedRange<Int>, on loop: EventLoop? = nil, _ body: @escaping () -> Void)
  {
    let delay = UInt64(sim.world.random.in(ms))
    _ = (loop ?? node.loop).timers.start(afterMilliseconds: delay) { [self] in
      if !isKilled { body() }
    }
  }

  // MARK: Receiving

  /// So small that other nodes' messages have to wait for room.
  private func openInbox() {
    let loop: EventLoop = process.loops[process.loops.count - 1]
    sim.world.perform(on: loop) { [self] in
      do {
        let id: MailboxID = try loop.mailboxes.open(
          MailboxLimits(capacity: 4), handler: Inbox(ledger))
        unsafe try Array("\(host)".utf8).withUnsafeBytes {
          unsafe try process.names.register(.name(process.names.hashed($0)), .mailbox(id.rawValue))
        }
      } catch {
        sim.violate("\(host) has no mailbox: \(error)")
      }
    }
  }

  func hasHandler(for channel: UInt8) -> Bool {
    !isKilled && (hasHandlers || owner.fault == .dropsWithoutHandler)
  }

  func received(from id: NodeID, channel: UInt8, _ bytes: UnsafeRawBufferPointer) {
    guard !isKilled, hasHandlers || channel == 0 else { return }
    ledger.noteDelivered(unsafe bytes.loadUnaligned(as: Int.self))
  }

  func writable(to id: NodeID, channel: UInt8, isAcknowledged: Bool) {}
  func linkDown(to id: NodeID) {}

  func undelivered(to id: NodeID, channel: UInt8, messages: Int) {
    if owner.fault != .forgetsSilently { ledger.noteUndelivered(messages, from: number) }
  }

  private func called(_ call: NodeCall, number: Int) {
    if isKilled { return }
    ledger.noteDelivered(number)
    openCalls[CallKey(call)] = number
    if ledger.items[number].isEndless { return }
    if sim.chance(50) { return answer(call) }
    let slowEnd: NodeID? = owner.hasSlowPeers ? call.from : owner.ids[host.number]
    let isSlow: Bool = slowEnd == owner.ids[owner.leaver.number] && sim.chance(10)
    later(ms: isSlow ? 1_200...2_500 : 1...50) { [self] in answer(call) }
  }

  private func answer(_ call: NodeCall) {
    guard openCalls.removeValue(forKey: CallKey(call)) != nil else { return }
    unsafe bytes(0).withUnsafeBytes { _ = unsafe node.answer(call, $0) }
  }

  private func cancelled(_ call: NodeCall) {
    if isKilled || owner.fault == .outlivesCaller { return }
    guard openCalls.removeValue(forKey: CallKey(call)) != nil else {
      return sim.violate("\(host) is told of the end of a call that is over")
    }
    if node.isStopped { callsCutOff += 1 }
  }

  // MARK: Sending

  /// On each loop.
  func beginSending() {
    for loop in process.loops {
      sim.world.perform(on: loop) { [self] in sendAgain(on: loop) }
    }
  }

  private func sendAgain(on loop: EventLoop) {
    guard isSending else { return }
    later(ms: 1...12, on: loop) { [self] in
      if isSending { sendBurst(on: loop) }
      sendAgain(on: loop)
    }
  }

  func sendBurst(on loop: EventLoop) {
    guard let target: SimHost = sim.pick(sim.hosts.filter { $0 !== host }) else { return }
    let kind: TrafficLedger.Kind? = sim.pick(TrafficLedger.Kind.allCases)
    for _ in 0..<sim.world.random.in(1...8) {
      send(loop === node.loop ? kind ?? .post : .post, to: target)
    }
  }

  /// Returns whether it was accepted.
  @discardableResult
  func send(_ kind: TrafficLedger.Kind, to target: SimHost, isEndless: Bool = false) -> Bool {
    guard let id: NodeID = owner.ids[target.number], !node.isStopped || kind == .post else {
      return false
    }
    let number: Int = ledger.nextNumber
    let isAccepted: Bool = unsafe bytes(number).withUnsafeBytes { bytes in
      switch kind {
      case .message:
        unsafe node.send(to: id, channel: 0, isAcknowledged: false, bytes) == .accepted
      case .acknowledged:
        unsafe node.send(to: id, channel: 1, isAcknowledged: true, bytes) == .accepted
      case .post: unsafe inbox(of: target)?.send(copying: bytes) == .accepted
      case .call: unsafe call(id, bytes, number: number)
      }
    }
    guard isAccepted else { return false }
    ledger.noteAccepted(
      .init(kind: kind, origin: self.number, target: target.number, isEndless: isEndless))
    return true
  }

  private func call(_ id: NodeID, _ bytes: UnsafeRawBufferPointer, number: Int) -> Bool {
    let start: CallStart = unsafe node.call(id, kind: 0, bytes, milliseconds: 600_000) {
      [weak self, ledger] outcome in
      if self?.node.isStopped == true { self?.callsCutOff += 1 }
      switch outcome {
      case .reply: ledger.noteOutcome("reply", of: number)
      default: ledger.noteOutcome("\(outcome)", of: number)
      }
    }
    if case .started = start { return true }
    return false
  }

  private func inbox(of target: SimHost) -> MailboxID? {
    let names: Names = process.names
    let found: Target? = unsafe Array("\(target)".utf8).withUnsafeBytes {
      unsafe names.find(names.hashed($0))
    }
    return found.map { MailboxID(rawValue: $0.rawValue) }
  }

  /// Mostly small, but some need fragments and use up the credit.
  private func bytes(_ number: Int) -> [UInt8] {
    let count: Int = sim.chance(2) ? sim.world.random.in(20_000...300_000) : 40
    var bytes: [UInt8] = Array(repeating: 0, count: count)
    unsafe bytes.withUnsafeMutableBytes { unsafe $0.storeBytes(of: number, as: Int.self) }
    return bytes
  }
}
