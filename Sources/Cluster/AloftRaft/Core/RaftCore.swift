package import AloftMembership

/// Times in nanoseconds, and limits for messages in flight.
package struct RaftPace: Hashable, Sendable {
  /// A follower that hears no leader becomes a candidate after once to twice this time.
  package var election: UInt64 = 150_000_000
  package var beat: UInt64 = 30_000_000
  /// Maximum size of a message; a single entry is always sent.
  package var messageBytes = 1 << 20
  /// Maximum number of bytes in flight to a member that aren't on its disk yet.
  package var windowBytes: UInt64 = 8 << 20
  /// The same while it isn't known which entries a member has.
  package var probeBytes = 64 << 10
  /// The time after which followers are notified of a commit if no entry follows.
  package var news: UInt64 = 1_000_000

  package init() {}
}

/// The rules of Raft: events in, actions out. It has no clock, no disk and no state machine.
///
/// After Ongaro's dissertation ("Consensus: bridging theory and practice", 2014), with pre-votes
/// (9.6), leaders that step down without a majority (6.2), changes of one member at a time after an
/// entry of the leader's own term (4.1, and a later note of 2015), and leadership transfer (3.10).
/// An entry counts where it is on disk, and no message of a term is sent before the term, and the
/// vote in it, are on disk.
package struct RaftCore: Sendable {
  package enum Role: Sendable { case follower, trial, candidate, leader }

  /// A leader's state of another member.
  struct Peer {
    enum Pace { case probing, streaming, snapshot }
    var node: NodeID
    var pace = Pace.streaming
    /// The next entry to be sent, and the last one that is on its disk.
    var next: UInt64
    var match: UInt64 = 0
    /// The previous entry of the question in flight, and when that was sent.
    var asked: (previous: UInt64, at: UInt64)?
    var answeredAt: UInt64 = 0
    var isArriving = false
    /// The last committed entry of which it was notified.
    var told: UInt64 = 0
  }

  package let id: NodeID
  package let pace: RaftPace
  let faults: RaftFaults
  package var actions: [RaftAction] = []

  package internal(set) var pledge = Pledge() {
    didSet { faults.require(pledge.term >= oldValue.term, "the term has gone back") }
  }
  package internal(set) var role = Role.follower
  package internal(set) var leader: NodeID?
  package internal(set) var committed: UInt64 = 0 {
    didSet { faults.require(committed >= oldValue, "the commit index has gone back") }
  }
  /// The last entry that is on disk.
  package internal(set) var stored: UInt64 = 0
  package internal(set) var log = EntryLog()
  /// The members as of the base, or before, and each later change.
  var configurations: [(index: UInt64, members: LogMembers)] = [(0, LogMembers())]
  var room = DiskRoom.plenty
  var gaveWayAt: UInt64?
  /// A node that begins without a log may have lost one, together with entries that it had
  /// confirmed. It neither votes nor becomes a candidate before it has all entries that were
  /// committed when it first heard a leader, and an entry of that leader's term.
  var arrival: (term: UInt64, committed: UInt64)?

  /// The writes in progress, by the last entry that each leaves on disk; `writes.count` more than
  /// `written` were requested.
  private var writes: [UInt64] = []
  private var written: UInt64 = 0
  private var savedAt: UInt64 = 0
  private var unsaid: [(NodeID, UInt64, RaftMessage)] = []

  /// On a follower, the last entry that is known to be the same in the leader's log.
  var matched: UInt64 = 0
  var heardAt: UInt64?
  var electionAt: UInt64 = 0
  /// Those that would vote for it in the next term, and those that have in this one. A vote counts
  /// however late it comes, as long as this node has followed nobody since.
  var votes: [NodeID] = []
  var ballots: [NodeID] = []
  var times = ElectionTimes()
  /// See ``RaftMember/tolerate(silence:)``.
  var toleratedSilence: UInt64 = 0
  /// Its node is reading a snapshot, and so could apply nothing as a leader.
  var isLoading: Bool = false
  var silenceMax: UInt64 { max(pace.election, toleratedSilence) }
  /// The last entry that was known to be committed before this start.
  var agreedBefore: UInt64 = 0
  var peers: [Peer] = []
  var beatAt: UInt64 = 0
  var ledAt: UInt64 = 0
  var newsAt = UInt64.max
  /// On a leader, the first entry of its own term.
  var own: UInt64 = 0
  var isReady = false
  var successor: (node: NodeID, until: UInt64)?
  var random: UInt64
  var now: UInt64 = 0

  package init(id: NodeID, pace: RaftPace, seed: UInt64, faults: RaftFaults = RaftFaults()) {
    self.id = id
    self.pace = pace
    self.faults = faults
    random = seed | 1
  }

  package var term: UInt64 { pledge.term }
  package var members: LogMembers { configurations[configurations.count - 1].members }
  package var changedAt: UInt64 { configurations[configurations.count - 1].index }
  var isArriving: Bool { pledge.isArriving && !faults.has(.votesWithoutLog) }
  package var isVoter: Bool { members.voters.contains(id) }
  /// The members before the last change, while that may still be undone.
  var membersBefore: LogMembers? {
    configurations.count > 1 && changedAt > committed
      ? configurations[configurations.count - 2].members : nil
  }
  /// A node that loses its vote may be needed until the change is committed (4.2.2).
  var mayStand: Bool {
    !isArriving && (isVoter || membersBefore?.voters.contains(id) == true)
  }
  /// The time-out of elections as it is now.
  package var timeout: UInt64 {
    faults.has(.fixedTimeouts) ? pace.election : times.timeout(atLeast: pace.election)
  }
  /// No leader may have other entries up to this one.
  var agreed: UInt64 { max(committed, agreedBefore) }
  /// Its term or vote isn't on disk yet, so it can't speak.
  var isSaving: Bool { written < savedAt }
  /// Whether it accepts entries.
  package var isLeading: Bool { role == .leader && isReady && successor == nil }
  package var canChange: Bool {
    if faults.has(.changesTooEarly) {
      return role == .leader && changedAt <= max(committed, own - 1)
    }
    return isLeading && changedAt <= committed
  }

  /// The members as of an entry, and the entry of their last change.
  package func members(at index: UInt64) -> (index: UInt64, members: LogMembers) {
    if faults.has(.snapshotsNewestMembers) { return configurations[configurations.count - 1] }
    return configurations.last { $0.index <= index } ?? configurations[0]
  }

  // MARK: The log and the disk

  mutating func append(_ entries: [LogEntry]) {
    let first = log.last + 1
    for entry in entries {
      faults.require(entry.term >= log.lastTerm, "the terms of the log go back")
      log.append(entry)
      guard entry.kind == .members else { continue }
      guard let members = LogMembers(bytes: entry.bytes) else {
        return actions.append(.broken("Entry \(log.last) names members that there can't be."))
      }
      configurations.append((log.last, members))
      actions.append(.members(members))
      if role == .leader { meetPeers(next: log.last) }
    }
    actions.append(.write(first: first, entries))
    writes.append(log.last)
    if faults.has(.countsUnwritten) { stored = log.last }
  }

  mutating func cut(from index: UInt64) {
    faults.require(role == .follower, "only a follower removes entries")
    faults.require(index > agreed, "a committed entry is removed")
    log.cut(from: index)
    if changedAt >= index {
      configurations.removeAll { $0.index >= index }
      if configurations.isEmpty { configurations = [(0, LogMembers())] }
      actions.append(.members(members))
    }
    stored = min(stored, log.last)
    for at in writes.indices { writes[at] = min(writes[at], log.last) }
    if faults.has(.cutsUnrecorded) { return }
    actions.append(.cut(from: index, previousTerm: log.lastTerm))
    writes.append(log.last)
  }

  mutating func save(vote: NodeID) {
    pledge.vote = vote
    actions.append(.save(pledge))
    writes.append(0)
    savedAt = written + UInt64(writes.count)
  }

  /// The oldest `count` of the requested writes are on disk.
  package mutating func written(_ count: Int, now time: UInt64) {
    now = time
    let (before, wasSaving) = (stored, isSaving)
    for last in writes.prefix(count) { stored = max(stored, last) }
    writes.removeFirst(count)
    written += UInt64(count)
    if written >= savedAt {
      for (node, term, message) in unsaid { actions.append(.send(node, term: term, message)) }
      unsaid = []
    }
    if role == .leader { return advance() }
    // The others hear of it only now.
    if wasSaving, !isSaving, leader == nil, !faults.has(.fixedTimeouts) { resetElection(timeout) }
    if stored > before { confirm() }
    arrive()
  }

  mutating func arrive() {
    guard pledge.isArriving, let arrival else { return }
    let sure = min(stored, matched)
    guard sure >= arrival.committed, log.term(at: sure) ?? 0 >= arrival.term else { return }
    pledge.isArriving = false
    save(vote: pledge.vote)
    confirm()
  }

  /// Confirms the entries that this term's leader has sent, and no others: entries of other leaders
  /// may be on disk, too.
  mutating func confirm() {
    guard role == .follower, let leader else { return }
    let stored = faults.has(.confirmsOldWrites) ? self.stored : min(self.stored, matched)
    let message = RaftMessage.has(
      stored: stored, matched: max(matched, stored), isArriving: pledge.isArriving)
    send(message, to: leader)
  }

  /// A snapshot as of `index` is on disk. The log in memory may begin at `keep`.
  package mutating func snapshotStored(_ index: UInt64, keep: UInt64) {
    // After a restart with that snapshot the log would reach as far.
    if index <= log.last { stored = max(stored, index) }
    log.forget(upTo: min(keep, index, committed))
    let needed = configurations.lastIndex { $0.index <= log.base } ?? 0
    configurations.removeFirst(needed)
    if faults.has(.forgetsOldMembers), configurations.count > 1 { configurations.removeFirst() }
  }

  /// A snapshot from another node is on disk. Returns whether the state machine has to be restored
  /// from it.
  package mutating func installed(
    _ index: UInt64, term entryTerm: UInt64, changedAt: UInt64, members: LogMembers,
    now time: UInt64
  ) -> Bool {
    now = time
    defer {
      confirm()
      arrive()
    }
    guard index > committed || faults.has(.installForgets) && index >= log.base else {
      return false
    }
    // Entries behind it may have been acknowledged, so they are kept if they fit.
    let isNew = log.term(at: index) != entryTerm || faults.has(.installForgets)
    if isNew {
      log = EntryLog(base: index, term: entryTerm)
      configurations = [(changedAt, members)]
      for at in writes.indices { writes[at] = 0 }
      stored = index
      actions.append(.reset(index, term: entryTerm))
      writes.append(index)
      actions.append(.members(members))
    }
    (committed, matched) = (index, isNew ? index : max(matched, index))
    if !isNew { actions.append(.committed(index)) }
    return isNew
  }

  mutating func send(_ message: RaftMessage, to node: NodeID, in term: UInt64? = nil) {
    let term = term ?? self.term
    if written >= savedAt || faults.has(.speaksBeforeDisk) {
      actions.append(.send(node, term: term, message))
    } else if unsaid.count < 1_024 {
      // Further messages are dropped, as the network might do.
      unsaid.append((node, term, message))
    }
  }
}
