package import AloftClientCore
import AloftEngine
import AloftMembership
package import AloftSession

/// A connection of this node that uses a session, or all of its subscriptions of one.
struct Attachment {
  var id: SessionID
  var principal: Principal
  /// The owner's term when it last learned of the attachment.
  var told: Term
  let isShared: Bool
  /// It doesn't count as use.
  let isPassive: Bool
  /// Including those that wait for the owner's answer.
  var users: Int = 0
  /// Whether the owner may have learned of it.
  var mayBeKnown: Bool = false
  var isAsking = false
  /// It has ended, and the owner doesn't know yet.
  var isOver = false

  /// What subscriptions that share an attachment have in common.
  struct Key: Hashable {
    let id: SessionID
    let principal: Principal
    var isPassive: Bool = false
  }

  /// Changes when the session has another owner, or when the incarnation of the owner's node or of
  /// this one is over: then the owner has forgotten the attachment, or doesn't count it any more.
  struct Term: Equatable {
    var incarnation: Incarnation
    var owner: UInt64
  }
}

/// Attachments that owners don't know yet.
struct OwedAttachments {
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
extension ClusterSessions {
  /// Attaches a connection: the session doesn't expire until `detach`. Returns the attachment's
  /// number, and the session.
  ///
  /// Those that are `isShared` have one number, and are one attachment for the owner, however many
  /// they are. Each of them must be detached exactly once, at the latest when the session ends.
  package func attach(
    _ id: SessionID, _ principal: Principal, isShared: Bool = false, isPassive: Bool = false,
    deadline: UInt64, _ answer: @escaping (UInt64, SessionOutcome, SessionView?) -> Void
  ) {
    let term = term(of: id)
    let key = Attachment.Key(id: id, principal: principal, isPassive: isPassive)
    let number: UInt64 = addUser(key, isShared, term)
    let query = SessionQuery.attach(number: number, since: term.owner)
    self.query(query, id, principal, deadline: deadline) { [self] outcome, view in
      // Without an answer, the owner may still know of the attachment.
      if outcome.code == .done || outcome.code == .uncertain {
        attachments[number]?.mayBeKnown = true
      }
      if outcome.code != .done {
        if removeUser(number) { owedAttachments.now.append(number) }
      } else if !hasStopped {
        if !isPassive, relay.hasOtherLoops { owner.cache(id) }
        attachments[number]?.told = term
        if self.term(of: id) != term { owedAttachments.now.append(number) }
      }
      answer(number, outcome, view)
    }
  }

  package func detach(_ number: UInt64) {
    if removeUser(number) { notifyOwner(number) }
  }

  private func addUser(_ key: Attachment.Key, _ isShared: Bool, _ term: Attachment.Term) -> UInt64 {
    if isShared, let number: UInt64 = sharedAttachments[key] {
      attachments[number]?.users += 1
      return number
    }
    attachmentsMade += 1
    let number: UInt64 = attachmentsMade | (key.isPassive ? SessionConnection.passiveBit : 0)
    attachments[number] = Attachment(
      id: key.id, principal: key.principal, told: term, isShared: isShared,
      isPassive: key.isPassive, users: 1)
    if isShared { sharedAttachments[key] = number }
    return number
  }

  /// Returns true when that was the last one, and the owner has to be told.
  private func removeUser(_ number: UInt64) -> Bool {
    guard var attachment: Attachment = attachments[number], !attachment.isOver else { return false }
    attachment.users -= 1
    attachment.isOver = attachment.users == 0
    if attachment.isOver, attachment.isShared {
      let key = Attachment.Key(
        id: attachment.id, principal: attachment.principal, isPassive: attachment.isPassive)
      sharedAttachments[key] = nil
    }
    attachments[number] = attachment.isOver && !attachment.mayBeKnown ? nil : attachment
    return attachment.isOver && attachment.mayBeKnown
  }

  private func term(of id: SessionID) -> Attachment.Term {
    Attachment.Term(incarnation: owner.identity.incarnation, owner: owner.term(of: id))
  }

  /// When slots or incarnations have changed, searches for attachments that the owner may have
  /// forgotten; and reports some of those that are due.
  func attachAgain() {
    let term = Attachment.Term(
      incarnation: owner.identity.incarnation, owner: owner.epoch.rawValue)
    if owedAttachments.term != term {
      owedAttachments.term = term
      owedAttachments.unsearched = 0..<AttachmentTable.shardCount
      owedAttachments.now = []
      owedAttachments.later = []
    }
    searchSome()
    let now = machine.now()
    if now >= owedAttachments.laterAt, !owedAttachments.later.isEmpty {
      owedAttachments.now += owedAttachments.later
      owedAttachments.later = []
      owedAttachments.laterAt = now + OwedAttachments.pause
    }
    for _ in 0..<OwedAttachments.atATime {
      guard let number = owedAttachments.now.popLast() else { return }
      notifyOwner(number)
    }
  }

  private func searchSome() {
    var left: Int = OwedAttachments.searchedAtATime
    while left > 0, let shard: Int = owedAttachments.unsearched.popFirst() {
      left -= attachments.shards[shard].count
      for (number, attachment) in attachments.shards[shard]
      where attachment.isOver || attachment.told != term(of: attachment.id) {
        owedAttachments.now.append(number)
      }
    }
  }

  private func notifyOwner(_ number: UInt64) {
    guard let attachment = attachments[number], attachment.mayBeKnown, !attachment.isAsking else {
      return
    }
    attachments[number]?.isAsking = true
    let term = term(of: attachment.id)
    let query =
      attachment.isOver
      ? SessionQuery.detach(number: number) : .attach(number: number, since: term.owner)
    self.query(
      query, attachment.id, attachment.principal, deadline: soon()
    ) { [self] outcome, _ in
      ownerTold(number, isDetached: attachment.isOver, term, outcome.code)
    }
  }

  private func ownerTold(
    _ number: UInt64, isDetached: Bool, _ term: Attachment.Term, _ code: SessionCode
  ) {
    guard !hasStopped, attachments[number] != nil else { return }
    attachments[number]?.isAsking = false
    switch code {
    // The session may have ended meanwhile, or be another one.
    case .done, .unknown, .closed, .forbidden: break
    default: return owedAttachments.later.append(number)
    }
    // Until now this owner has woken nobody here.
    if !isDetached, let id = attachments[number]?.id { partitioned?.events.wake(id) }
    // Subscriptions of a new session with the same name may share it by now.
    if isDetached || code != .done && attachments[number]?.isShared == false {
      attachments[number] = nil
    }
    attachments[number]?.told = term
    guard let attachment = attachments[number] else { return }
    if attachment.isOver || attachment.told != self.term(of: attachment.id) {
      owedAttachments.now.append(number)
    }
  }

  private func soon() -> UInt64 { machine.now() + 5_000_000_000 }
}
