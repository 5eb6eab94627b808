import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftSession

/// Entries on their way from the owner to the log, and back.
extension ClusterSessions {
  /// The tokens of the sessions' proposals: for entries of other nodes, of this node, and for a
  /// secret. The core counts its own from 1.
  package enum Token {
    static let isOurs: UInt64 = 1 << 63
    private static let isForwarded: UInt64 = 1 << 62
    package static let secret: UInt64 = isOurs | 1 << 61

    static func own(_ sequence: UInt64) -> UInt64 { isOurs | sequence }
    static func forwarded(_ number: UInt64) -> UInt64 { isOurs | isForwarded | number }
    static func sequence(_ token: UInt64) -> UInt64 { token & (1 << 61 - 1) }
    static func isForwarded(_ token: UInt64) -> Bool { token & isForwarded != 0 }
  }

  /// An answer to an entry that isn't its verdict.
  enum EntryRefusal {
    static let notLeader: UInt8 = 2
    static let busy: UInt8 = 3
    static let unknown: UInt8 = 4
  }

  static let entryTimeoutMinMs: UInt32 = 2_000

  /// Sends the entries that are gathered, as far as more may be in flight.
  func sendEntries() {
    guard leader.id != nil || leader.isSelf, !isBlocked else { return }
    let now = machine.now()
    while !isBlocked, isWorthAnEntry, let entry = owner.takeEntry(now: now) {
      statistics.entries += 1
      onTheirWay += 1
      if leader.isSelf {
        propose(entry)
      } else if let id = leader.id {
        send(entry, to: id)
      }
    }
  }

  /// Each entry has a cost for all nodes, however small it is: so at most two are in flight unless
  /// there is much to write. Operations that arrive meanwhile are gathered.
  private var isWorthAnEntry: Bool {
    onTheirWay < Self.eagerEntries || owner.waitingBytes >= Self.worthwhileBytes
  }

  private static let eagerEntries = 2
  private static let worthwhileBytes = 64 << 10

  /// One entry fewer is in flight, of those that were sent under the present leader.
  private func returned(under leadership: UInt64) {
    if leadership == self.leadership, onTheirWay > 0 { onTheirWay -= 1 }
  }

  private func propose(_ entry: SessionEntry) {
    guard let log = node.log else {
      returned(under: leadership)
      return failed(entry.sequence)
    }
    let token: UInt64 = Token.own(entry.sequence)
    guard node.space.isLow else { return log.propose(entry.bytes, token: token) }
    unsafe entry.bytes.withUnsafeBytes { unsafe node.propose(sessions: $0, token: token, to: log) }
  }

  private func failed(_ sequence: UInt64) {
    statistics.entriesFailed += 1
    owner.entryFailed(sequence, now: machine.now())
  }

  /// Sends an entry to the leader, which answers with the verdict.
  private func send(_ entry: SessionEntry, to id: NodeID) {
    let leadership = self.leadership
    let sequence = entry.sequence
    let start = unsafe entry.bytes.withUnsafeBytes { bytes in
      unsafe node.links.call(
        to: id, stream: NodeStream.entries, kind: NodeKind.entry, bytes,
        timeout: entryTimeoutMs
      ) { [self] outcome in
        guard !hasStopped else { return }
        returned(under: leadership)
        if case .reply(let bytes) = outcome,
          let verdict = try? SessionVerdict(bytes: unsafe Array(bytes))
        {
          owner.entryDone(sequence, verdict, now: machine.now())
        } else if leadership == self.leadership {
          failed(sequence)
        }
        due()
      }
    }
    switch start {
    case .started: return
    case .wouldBlock: isBlocked = true
    case .noLink, .tooLarge, .tooMany: break
    }
    returned(under: leadership)
    failed(sequence)
  }

  /// The link has room again, or is a new one.
  func writable(_ id: NodeID) {
    sendOwedReplies()
    if bytesHeld > 0 { retryParked() }
    guard id == leader.id, isBlocked else { return }
    isBlocked = false
    due()
  }

  // MARK: As leader

  /// Another node's entry, to be proposed.
  func entryCame(_ call: IncomingCall, _ entry: UnsafeRawBufferPointer) {
    guard leader.isSelf, let log = node.log, unsafe entry.first == LogEntryKind.session,
      // An entry that this node can't read would end it, and all others of its version.
      entry.count > 1, unsafe EntryForm.read.contains(entry[1])
    else { return refuse(call, EntryRefusal.notLeader) }
    forwardedMade += 1
    forwarded[forwardedMade] = call
    unsafe node.propose(sessions: entry, token: Token.forwarded(forwardedMade), to: log)
  }

  private func refuse(_ call: IncomingCall, _ code: UInt8) {
    _ = unsafe node.links.fail(call, code: code, UnsafeRawBufferPointer(start: nil, count: 0))
  }

  // MARK: From the log

  /// Applies an entry that belongs to the sessions.
  func apply(index: UInt64, _ entry: UnsafeRawBufferPointer) {
    if isOutdated { return }
    switch unsafe entry.first {
    case LogEntryKind.session:
      let verdict = unsafe owner.apply(index: index, entry: entry, now: machine.now())
      if verdict.kind == .unreadable { return endOutdated(index) }
      lastVerdict = verdict
      due()
    case LogEntryKind.sessionSecret where entry.count == 1 + SessionKeys.secretBytes:
      owner.skip(to: index)
      if secret == nil { set(secret: unsafe Array(entry.dropFirst())) }
    case nil: owner.skip(to: index)
    default: endOutdated(index)
    }
  }

  /// The other nodes apply that entry. Without it, this node would have other sessions than they,
  /// and pass them to clients, and to the others with its next snapshot.
  private func endOutdated(_ index: UInt64) {
    isOutdated = true
    node.handle(.logEnded(reason: LogEntryOwner.unreadable(index: index)))
  }

  func proposed(_ token: UInt64, _ outcome: LogOutcome) {
    if token == Token.secret {
      isSecretProposed = secret != nil
      return
    }
    let number = Token.sequence(token)
    if Token.isForwarded(token) {
      guard let call = forwarded.removeValue(forKey: number) else { return }
      answer(call, outcome)
    } else {
      returned(under: leadership)
      // For a committed entry, applying it has reported the result.
      if case .committed = outcome {} else { failed(number) }
    }
    due()
  }

  private func answer(_ call: IncomingCall, _ outcome: LogOutcome) {
    switch outcome {
    case .committed(let index):
      guard let verdict = lastVerdict, verdict.index == index else {
        return refuse(call, EntryRefusal.unknown)
      }
      _ = unsafe verdict.bytes.withUnsafeBytes { unsafe node.links.reply(to: call, $0) }
    case .notLeader: refuse(call, EntryRefusal.notLeader)
    case .busy: refuse(call, EntryRefusal.busy)
    case .unknown, .failed: refuse(call, EntryRefusal.unknown)
    }
  }

  // MARK: The secret

  /// The first leader of a cluster chooses the secret.
  func proposeSecret() {
    guard secret == nil, !isSecretProposed, let log = node.log else { return }
    isSecretProposed = true
    let random: [UInt8] = (0..<SessionKeys.secretBytes).map { _ in UInt8(machine.randomWord() >> 56)
    }
    let entry: [UInt8] = [LogEntryKind.sessionSecret] + random
    unsafe entry.withUnsafeBytes { unsafe log.propose(essential: $0, token: Token.secret) }
  }

  func set(secret bytes: [UInt8]) {
    secret = bytes
    keys = SessionKeys(secret: bytes)
    becameReady()
  }

  // MARK: Changes of slots

  /// Tells the others which change of slots this node knows: from then on it doesn't serve the
  /// slots that it lost by it, and their new owners may begin.
  func announce() {
    for peer in node.links.linkedPeers where peer.id.rawValue != 0 { announce(to: peer) }
  }

  func announce(to peer: LinkPeer) {
    guard node.core.identity.incarnation.rawValue != 0 else { return }
    sendTime(to: peer)
    let confirmed: Epoch = partitioned?.confirmedEpoch ?? owner.epoch
    unsafe withUnsafeBytes(of: confirmed.rawValue.littleEndian) { bytes in
      _ = unsafe node.links.send(
        to: peer, stream: NodeStream.epochs, kind: NodeKind.epoch, bytes)
    }
  }

  /// On a leader: if no other node has reported the time, none knows it better.
  func countTime() {
    // A member has applied the log, which may have a later time than this machine.
    if owner.isClockSet || !node.core.isMember { return }
    owner.clockReceived(nil, now: machine.now())
    announce()
  }

  private func sendTime(to peer: LinkPeer) {
    guard let time = owner.clock(now: machine.now()) else { return }
    unsafe withUnsafeBytes(of: time.littleEndian) { bytes in
      _ = unsafe node.links.send(
        to: peer, stream: NodeStream.sessions, kind: NodeKind.clock, bytes)
    }
  }

  func timeReceived(_ peer: LinkPeer, _ message: UnsafeRawBufferPointer) {
    guard message.count == 8, peer.id.rawValue != 0 else { return }
    let time = unsafe UInt64(littleEndian: message.loadUnaligned(as: UInt64.self))
    owner.clockReceived(time, now: machine.now())
  }

  func announced(_ peer: LinkPeer, _ message: UnsafeRawBufferPointer) {
    guard message.count == 8, peer.id.rawValue != 0 else { return }
    let epoch = unsafe UInt64(littleEndian: message.loadUnaligned(as: UInt64.self))
    owner.announced(
      by: peer.id, peer.incarnation, epoch: Epoch(rawValue: epoch), now: machine.now())
    slotsMoved()
  }
}
