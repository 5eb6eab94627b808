import AloftMembership
package import AloftSession

/// A connection of this node that uses a session, or all of its subscriptions of one.
package struct Attachment {
  let key: Key
  /// The owner's term when it last learned of the attachment.
  var told: Term
  let isShared: Bool
  /// Including those that wait for the owner's answer.
  var users: Int = 0
  /// Whether the owner may have learned of it.
  var mayBeKnown: Bool = false
  var isAsking = false
  /// It has ended, and the owner doesn't know yet.
  var isOver = false

  /// What subscriptions that share an attachment have in common.
  package struct Key: Hashable {
    let id: SessionID
    let principal: Principal
    /// It doesn't count as use.
    let isPassive: Bool

    /// The key with these parts.
    package init(id: SessionID, principal: Principal, isPassive: Bool = false) {
      (self.id, self.principal, self.isPassive) = (id, principal, isPassive)
    }
  }

  /// Changes when the session has another owner, or when the incarnation of the owner's node or of
  /// this one is over: then the owner has forgotten the attachment, or doesn't count it any more.
  struct Term: Equatable {
    var incarnation: Incarnation
    var owner: UInt64
  }
}

/// Attachments that owners don't know yet.
private struct OwedAttachments {
  /// The owner's term for which attachments to report again were last searched.
  var term = Attachment.Term(incarnation: Incarnation(rawValue: 0), owner: 0)
  /// Attachments to be reported as soon as possible, some at a time.
  var now: [UInt64] = []
  /// Attachments that can't be reported for the time being.
  var later: [UInt64] = []
  var laterAt: UInt64 = 0
  /// The shards that are still to be searched for that term.
  var unsearched: Range<Int> = 0..<0
  static let searchedAtATime = 16_384
  static let atATime = 2_048
  static let pause: UInt64 = 250_000_000
}

/// Connections of this node that use sessions, wherever these are.
///
/// Only the session's owner stores the attachment. So whenever the owner may have forgotten it, it
/// is reported again, until the owner has answered.
package final class Attachments {
  private static let patienceNs: UInt64 = 5_000_000_000

  private let owner: SessionOwner
  private let requests: RequestDispatcher
  private let scheduler: SessionScheduler
  /// Whether other loops read attached sessions, from the owner's cache.
  private let hasOtherLoops: Bool
  private var table: AttachmentTable = .init()
  private var shared: [Attachment.Key: UInt64] = [:]
  private var lastNumber: UInt64 = 0
  private var owed: OwedAttachments = .init()

  init(
    _ owner: SessionOwner, _ requests: RequestDispatcher, _ scheduler: SessionScheduler,
    hasOtherLoops: Bool
  ) {
    self.owner = owner
    self.requests = requests
    self.scheduler = scheduler
    self.hasOtherLoops = hasOtherLoops
  }

  func stop() { (table, shared, owed) = (AttachmentTable(), [:], OwedAttachments()) }

  /// Attaches a connection: the session doesn't expire until `detach`. Returns the attachment's
  /// number, and the session.
  ///
  /// Those that are `isShared` have one number, and are one attachment for the owner, however many
  /// they are. Each of them must be detached exactly once, at the latest when the session ends.
  package func attach(
    _ key: Attachment.Key, isShared: Bool = false, deadline: UInt64,
    _ answer: @escaping (UInt64, SessionOutcome, SessionView?) -> Void
  ) {
    let id: SessionID = key.id
    let term = term(of: id)
    let number: UInt64 = addUser(key, isShared, term)
    let query = SessionQuery.attach(number: number, since: term.owner)
    requests.query(query, id, key.principal, deadline: deadline) { [self] outcome, view in
      // Without an answer, the owner may still know of the attachment.
      if outcome.code == .done || outcome.code == .uncertain {
        table[number]?.mayBeKnown = true
      }
      if outcome.code != .done {
        if removeUser(number) { owed.now.append(number) }
      } else if !scheduler.hasStopped {
        if !key.isPassive, hasOtherLoops { owner.cache(id) }
        table[number]?.told = term
        if self.term(of: id) != term { owed.now.append(number) }
      }
      answer(number, outcome, view)
    }
  }

  package func detach(_ number: UInt64) {
    if removeUser(number) { notifyOwner(number) }
  }

  private func addUser(_ key: Attachment.Key, _ isShared: Bool, _ term: Attachment.Term) -> UInt64 {
    if isShared, let number: UInt64 = shared[key] {
      table[number]?.users += 1
      return number
    }
    lastNumber += 1
    let number: UInt64 = lastNumber | (key.isPassive ? SessionConnection.passiveBit : 0)
    table[number] = Attachment(key: key, told: term, isShared: isShared, users: 1)
    if isShared { shared[key] = number }
    return number
  }

  /// Returns true when that was the last one, and the owner has to be told.
  private func removeUser(_ number: UInt64) -> Bool {
    guard var attachment: Attachment = table[number], !attachment.isOver else { return false }
    attachment.users -= 1
    attachment.isOver = attachment.users == 0
    if attachment.isOver, attachment.isShared { shared[attachment.key] = nil }
    table[number] = attachment.isOver && !attachment.mayBeKnown ? nil : attachment
    return attachment.isOver && attachment.mayBeKnown
  }

  private func term(of id: SessionID) -> Attachment.Term {
    Attachment.Term(incarnation: owner.identity.incarnation, owner: owner.term(of: id))
  }

  /// When slots or incarnations have changed, searches for attachments that the owner may have
  /// forgotten; and reports some of those that are due.
  func reportOwed() {
    let term = Attachment.Term(
      incarnation: owner.identity.incarnation, owner: owner.epoch.rawValue)
    if owed.term != term {
      owed.term = term
      owed.unsearched = 0..<AttachmentTable.shardCount
      owed.now = []
      owed.later = []
    }
    searchSome()
    let now = scheduler.now()
    if now >= owed.laterAt, !owed.later.isEmpty {
      owed.now += owed.later
      owed.later = []
      owed.laterAt = now + OwedAttachments.pause
    }
    for _ in 0..<OwedAttachments.atATime {
      guard let number = owed.now.popLast() else { return }
      notifyOwner(number)
    }
  }

  private func searchSome() {
    var left: Int = OwedAttachments.searchedAtATime
    while left > 0, let shard: Int = owed.unsearched.popFirst() {
      left -= table.shards[shard].count
      for (number, attachment) in table.shards[shard]
      where attachment.isOver || attachment.told != term(of: attachment.key.id) {
        owed.now.append(number)
      }
    }
  }

  private func notifyOwner(_ number: UInt64) {
    guard let attachment = table[number], attachment.mayBeKnown, !attachment.isAsking else {
      return
    }
    table[number]?.isAsking = true
    let term = term(of: attachment.key.id)
    let query =
      attachment.isOver
      ? SessionQuery.detach(number: number) : .attach(number: number, since: term.owner)
    let deadline: UInt64 = scheduler.now() + Self.patienceNs
    requests.query(query, attachment.key.id, attachment.key.principal, deadline: deadline) {
      [self] outcome, _ in
      ownerTold(number, isDetached: attachment.isOver, term, outcome.code)
    }
  }

  private func ownerTold(
    _ number: UInt64, isDetached: Bool, _ term: Attachment.Term, _ code: SessionCode
  ) {
    guard !scheduler.hasStopped, table[number] != nil else { return }
    table[number]?.isAsking = false
    switch code {
    // The session may have ended meanwhile, or be another one.
    case .done, .unknown, .closed, .forbidden: break
    default: return owed.later.append(number)
    }
    // Until now this owner has woken nobody here.
    if !isDetached, let id = table[number]?.key.id {
      owner.store.watched.add(id)
      scheduler.due()
    }
    // Subscriptions of a new session with the same name may share it by now.
    if isDetached || code != .done && table[number]?.isShared == false {
      table[number] = nil
    }
    table[number]?.told = term
    guard let attachment = table[number] else { return }
    if attachment.isOver || attachment.told != self.term(of: attachment.key.id) {
      owed.now.append(number)
    }
  }
}
