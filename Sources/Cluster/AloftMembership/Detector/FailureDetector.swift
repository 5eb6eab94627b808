import AloftAtomics

/// A finding of the detector.
package enum DetectorVerdict: Hashable, Sendable {
  /// Its link was closed: find out whether a process still listens there.
  case probe(NodeID)
  /// It has been silent for too long.
  case suspect(NodeID)
  /// Ask the other nodes whether they hear it, again if they were asked before.
  case ask(NodeID)
  /// A message from it has arrived again.
  case clear(NodeID)
  /// It is dead, as far as this node can know.
  case declareDead(NodeID)
}

/// Distinguishes dead peers from slow ones. Each node has one detector for all its peers.
///
/// There are two ways to detect a death. A link that is closed and a listener that refuses mean
/// that the process has ended: that takes as long as a system call. Silence alone proves nothing,
/// so it takes a time without any heartbeat, and then the other nodes' opinion. If this node was
/// delayed itself, silence during that time doesn't count.
package struct FailureDetector: Sendable {
  private enum Phase {
    case fine
    case suspected(since: UInt64)
    case declaredDead
  }

  private struct Peer {
    var id: NodeID
    var incarnation: Incarnation
    /// When the last message arrived; in the future for a peer that was just admitted.
    var heardAt: UInt64
    /// It was just admitted, and no message has arrived yet.
    var isArriving = true
    var isLinked = false
    /// The last link was closed, and there is no other yet.
    var isClosed = false
    var phase = Phase.fine
    /// Added to the time-outs for this peer.
    var patience: UInt64 = 0
    /// The number of peers that were asked.
    var asked = 0
    var askedAt: UInt64 = 0
    var silentOpinions = 0
    var heardOpinions = 0
    /// The peers that have answered: an answer to the previous question may still arrive, and each
    /// peer counts once.
    var voices: [NodeID] = []
  }

  private let options: DetectorOptions
  private var peers: [Peer] = []
  private var verdicts: [DetectorVerdict] = []
  /// Whether it expects every heartbeat, and not only one in each `slowInterval`.
  package private(set) var isMonitor: Bool = true

  package init(_ options: DetectorOptions) { self.options = options }

  package mutating func takeVerdicts() -> [DetectorVerdict] { exchange(&verdicts, with: []) }

  package var hasVerdicts: Bool { !verdicts.isEmpty }

  // MARK: Watched peers

  package mutating func watch(_ id: NodeID, _ incarnation: Incarnation, now: UInt64) {
    if let position = peers.firstIndex(where: { $0.id == id }) {
      guard peers[position].incarnation < incarnation else { return }
      peers.remove(at: position)
    }
    let grace = options.arrivalMax - min(options.arrivalMax, options.suspectAfter)
    peers.append(Peer(id: id, incarnation: incarnation, heardAt: now + grace))
  }

  package mutating func unwatch(_ id: NodeID) { peers.removeAll { $0.id == id } }

  package func watches(_ id: NodeID, _ incarnation: Incarnation) -> Bool {
    peers.contains { $0.id == id && $0.incarnation == incarnation }
  }

  package func isSuspected(_ id: NodeID) -> Bool {
    guard let peer = peers.first(where: { $0.id == id }) else { return false }
    if case .fine = peer.phase { return false }
    return true
  }

  /// The peers that are suspected or convicted.
  var suspects: [Incarnation] {
    peers.compactMap { if case .fine = $0.phase { nil } else { $0.incarnation } }
  }

  /// Lengthens the time-outs for a peer that is far or slow.
  mutating func setPatience(_ patience: UInt64, for id: NodeID) {
    guard let position: Int = peers.firstIndex(where: { $0.id == id }) else { return }
    peers[position].patience = patience
  }

  package func isConvicted(_ id: NodeID) -> Bool {
    guard let peer = peers.first(where: { $0.id == id }) else { return false }
    if case .declaredDead = peer.phase { return true }
    return false
  }

  /// Whether this node has heard of that incarnation lately; for the question of another node.
  package func hears(_ incarnation: Incarnation, now: UInt64) -> Bool {
    guard let peer = peers.first(where: { $0.incarnation == incarnation }) else { return false }
    if case .declaredDead = peer.phase { return false }
    return now < peer.heardAt + options.suspectAfter + peer.patience
      && !(peer.isClosed && !peer.isLinked)
  }

  func hasHeard(_ id: NodeID, since time: UInt64) -> Bool {
    peers.contains { $0.id == id && $0.heardAt >= time }
  }

  // MARK: Events

  /// For a new monitor, silence counts from now: the peers have yet to hear that it is one.
  package mutating func setMonitor(_ isMonitor: Bool, now: UInt64) {
    self.isMonitor = isMonitor
    guard isMonitor else { return }
    for position in peers.indices { peers[position].heardAt = max(peers[position].heardAt, now) }
  }

  package mutating func linkUp(_ id: NodeID, _ incarnation: Incarnation, now: UInt64) {
    change(id, incarnation) { peer, _ in
      peer.isLinked = true
      peer.isClosed = false
    }
    heard(id, incarnation, now: now)
  }

  package mutating func linkDown(_ id: NodeID, _ incarnation: Incarnation) {
    change(id, incarnation) { peer, verdicts in
      peer.isLinked = false
      peer.isClosed = true
      if case .declaredDead = peer.phase { return }
      verdicts.append(.probe(id))
    }
  }

  package mutating func probed(_ id: NodeID, _ incarnation: Incarnation, _ result: ProbeResult) {
    change(id, incarnation) { peer, verdicts in
      guard peer.isClosed, result == .refused else { return }
      if case .declaredDead = peer.phase { return }
      peer.phase = .declaredDead
      verdicts.append(.declareDead(id))
    }
  }

  package mutating func heard(_ id: NodeID, _ incarnation: Incarnation, now: UInt64) {
    change(id, incarnation) { peer, verdicts in
      // The time for its first message is over.
      peer.heardAt = peer.isArriving ? now : max(peer.heardAt, now)
      peer.isArriving = false
      if case .fine = peer.phase { return }
      peer.phase = .fine
      verdicts.append(.clear(id))
    }
  }

  /// Records how many other nodes were asked about a suspect.
  package mutating func asked(_ count: Int, about id: NodeID) {
    guard let position = peers.firstIndex(where: { $0.id == id }) else { return }
    peers[position].asked = count
    peers[position].silentOpinions = 0
    peers[position].heardOpinions = 0
    peers[position].voices = []
  }

  /// - Parameter voice: the node whose opinion it is; nil when that isn't known.
  package mutating func opinion(
    about incarnation: Incarnation, isHeard: Bool, by voice: NodeID? = nil, now: UInt64
  ) {
    guard let position = peers.firstIndex(where: { $0.incarnation == incarnation }),
      case .suspected = peers[position].phase
    else { return }
    if let voice, !isHeard {
      if peers[position].voices.contains(voice) { return }
      peers[position].voices.append(voice)
    }
    if isHeard {
      peers[position].heardOpinions += 1
    } else {
      peers[position].silentOpinions += 1
    }
    judge(position, now: now)
  }

  /// The loop was delayed by this time, during which it could not receive anything: silence during
  /// that time doesn't count, so each verdict comes that much later.
  package mutating func delayed(by delay: UInt64, now: UInt64) {
    guard delay > options.interval else { return }
    for position in peers.indices {
      // A peer may have been heard since the delay, which must not blind this node for as long.
      peers[position].heardAt = min(peers[position].heardAt + delay, now + options.arrivalMax)
      guard case .suspected(let since) = peers[position].phase else { continue }
      peers[position].phase = .suspected(since: options.restartsSuspicions ? now : since + delay)
    }
  }

  private var silenceMax: UInt64 { options.suspectAfter + (isMonitor ? 0 : options.slowInterval) }

  /// No tick before this time has a verdict, unless a peer or its time-outs change.
  var dueAt: UInt64 {
    peers.reduce(.max) { time, peer in
      guard case .fine = peer.phase else { return 0 }
      return min(time, peer.heardAt + silenceMax + peer.patience)
    }
  }

  package mutating func tick(now: UInt64) {
    for position in peers.indices {
      switch peers[position].phase {
      case .fine:
        let patience: UInt64 = peers[position].patience
        guard now >= peers[position].heardAt + silenceMax + patience else { continue }
        peers[position].phase = .suspected(since: now)
        verdicts.append(.suspect(peers[position].id))
        ask(position, now: now)
      case .suspected: judge(position, now: now)
      case .declaredDead: continue
      }
    }
  }

  // MARK: Verdicts

  private mutating func ask(_ position: Int, now: UInt64) {
    asked(0, about: peers[position].id)
    peers[position].askedAt = now
    verdicts.append(.ask(peers[position].id))
  }

  private mutating func judge(_ position: Int, now: UInt64) {
    guard case .suspected(let since) = peers[position].phase else { return }
    let peer = peers[position]
    let waited = now.saturatingMinus(since)
    if peer.heardOpinions > 0 {
      // Another node hears it, or did a moment ago. If this lasts, the connection between this node
      // and that one is broken, which may pass.
      guard waited >= options.hearsayMax else {
        if now >= peers[position].askedAt + options.interval { ask(position, now: now) }
        return
      }
    } else {
      // All have answered, or the time is up and at least half of them have. With fewer answers,
      // this node is the one that is cut off.
      let isComplete = peer.silentOpinions >= peer.asked
      let isEnough = 2 * peer.silentOpinions >= peer.asked
      let wait: UInt64 = options.opinionWait + peer.patience
      guard isComplete && waited > 0 || isEnough && waited >= wait else {
        // Questions or answers may have been lost.
        if now >= peers[position].askedAt + wait { ask(position, now: now) }
        return
      }
    }
    peers[position].phase = .declaredDead
    verdicts.append(.declareDead(peer.id))
  }

  private mutating func change(
    _ id: NodeID, _ incarnation: Incarnation,
    _ body: (inout Peer, inout [DetectorVerdict]) -> Void
  ) {
    guard
      let position = peers.firstIndex(where: { $0.id == id && $0.incarnation == incarnation })
    else { return }
    body(&peers[position], &verdicts)
  }
}
