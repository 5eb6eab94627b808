import AloftMembership
package import AloftSession

/// A connection of this node that uses a session, or all of its subscriptions of one.
/// Its fields are laid out to fit an allocation of 96 bytes.
package final class Attachment {
  enum Stage {
    /// The owner hasn't learned of it.
    case unknown
    /// The owner may have.
    case known
    /// A report is on its way to the owner.
    case asking
    /// It isn't in the table.
    case forgotten
  }

  let id: SessionID
  let isShared: Bool
  fileprivate var stage: Stage = .forgotten
  /// Including those that wait for the owner's answer.
  fileprivate var users: UInt32 = 0
  private let principal: Principal
  let number: UInt64
  /// The owner's term when it last learned of the attachment.
  fileprivate var told = Term(incarnation: Incarnation(rawValue: 0), owner: 0)
  var nextInTable: Attachment?
  private var lastFollower: OutboxFollower?

  init(_ key: Key, serial: UInt64, isShared: Bool) {
    id = key.id
    principal = key.principal
    number = serial | (key.isPassive ? SessionConnection.passiveBit : 0)
    self.isShared = isShared
  }

  var key: Key { Key(id: id, principal: principal, isPassive: number != serial) }
  /// Greater for one that was made later.
  var serial: UInt64 { number & ~SessionConnection.passiveBit }
  /// It has ended, although the owner may not know yet.
  var isOver: Bool { users == 0 }

  func add(_ follower: OutboxFollower) {
    follower.earlier = lastFollower
    lastFollower?.later = follower
    lastFollower = follower
  }

  func remove(_ follower: OutboxFollower) {
    follower.earlier?.later = follower.later
    follower.later?.earlier = follower.earlier
    if lastFollower === follower { lastFollower = follower.earlier }
    follower.earlier = nil
    follower.later = nil
  }

  /// In the order in which they came; nil if they are more, which takes a ``FollowerCursor``.
  func followers(countMax: Int) -> [OutboxFollower]? {
    var all: [OutboxFollower] = []
    var next: OutboxFollower? = lastFollower
    while let follower: OutboxFollower = next {
      guard all.count < countMax else { return nil }
      all.append(follower)
      next = follower.earlier
    }
    all.reverse()
    return all
  }

  /// They refer to it and to each other.
  fileprivate func removeFollowers() { while let lastFollower { remove(lastFollower) } }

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
    /// The factor is odd, so a change of either part changes the sum.
    private let sum: UInt64

    init(incarnation: Incarnation, owner: UInt64) {
      sum = incarnation.rawValue &* 0x9E37_79B9_7F4A_7C15 &+ owner
    }
  }
}

/// Attachments that owners don't know yet.
private struct OwedAttachments {
  /// The owner's term for which attachments to report again were last searched.
  var term = Attachment.Term(incarnation: Incarnation(rawValue: 0), owner: 0)
  /// Attachments to be reported as soon as possible, some at a time.
  var now: [Attachment] = []
  /// Attachments that can't be reported for the time being.
  var later = ChunkedQueue<Attachment>()
  var laterAt: UInt64 = 0
  /// How many of those have had their pause.
  var dueCount: Int = 0
  /// Of the search for that term; nil when it is over.
  var cursor: UInt32?
  static let searchedAtATime = 8_192
  static let atATime = 2_048
  static let pause: UInt64 = 250_000_000

  mutating func next() -> Attachment? {
    guard now.isEmpty, dueCount > 0 else { return now.popLast() }
    dueCount -= 1
    return later.popFirst()
  }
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
  private(set) var table: AttachmentTable = .init()
  private(set) var lastSerial: UInt64 = 0
  private var owed: OwedAttachments = .init()
  private var forgetCursor: UInt32? = 0

  init(
    _ owner: SessionOwner, _ requests: RequestDispatcher, _ scheduler: SessionScheduler
  ) {
    self.owner = owner
    self.requests = requests
    self.scheduler = scheduler
  }

  deinit { while forgetSome() {} }

  /// After the node's end. Returns whether more are left.
  func forgetSome() -> Bool {
    for attachment in table.scan(&forgetCursor, buckets: OwedAttachments.atATime) {
      forget(attachment)
      attachment.removeFollowers()
    }
    owed.now = []
    owed.later.dropChunk()
    forgetCursor = forgetCursor ?? 0
    return table.count > 0 || !owed.later.isEmpty
  }

  /// Attaches a connection: the session doesn't expire until `detach`. Returns the attachment's
  /// number, and the session.
  package func attach(
    _ key: Attachment.Key, deadline: UInt64,
    _ answer: @escaping (UInt64, SessionOutcome, SessionView?) -> Void
  ) {
    attach(make(key, isShared: false), deadline: deadline) { answer($0.number, $1, $2) }
  }

  /// The same for a subscription. Those with one key are one attachment for the owner, however many
  /// they are. Each of them must be detached exactly once, at the latest when the session ends.
  func share(
    _ key: Attachment.Key, deadline: UInt64,
    _ answer: @escaping (Attachment, SessionOutcome, SessionView?) -> Void
  ) {
    attach(table[key] ?? make(key, isShared: true), deadline: deadline, answer)
  }

  private func attach(
    _ attachment: Attachment, deadline: UInt64,
    _ answer: @escaping (Attachment, SessionOutcome, SessionView?) -> Void
  ) {
    let key: Attachment.Key = attachment.key
    let term = term(of: key.id)
    attachment.users += 1
    let query = SessionQuery.attach(number: attachment.number, since: owner.term(of: key.id))
    requests.query(query, key.id, key.principal, deadline: deadline) { [self] outcome, view in
      // Without an answer, the owner may still know of the attachment.
      if outcome.code == .done || outcome.code == .uncertain, attachment.stage == .unknown {
        attachment.stage = .known
      }
      if outcome.code != .done {
        if removeUser(attachment) { owe(attachment) }
      } else if !scheduler.hasStopped {
        if !key.isPassive { owner.cache(key.id) }
        if attachment.told != term {
          // This takes the place of a report, so those that share it may have missed a wake.
          owner.store.watched.add(key.id)
          scheduler.due()
        }
        attachment.told = term
        if self.term(of: key.id) != term { owe(attachment) }
      }
      answer(attachment, outcome, view)
    }
  }

  package func detach(_ number: UInt64) {
    if let attachment: Attachment = table[number] { detach(attachment) }
  }

  func detach(_ attachment: Attachment) {
    if removeUser(attachment) { notifyOwner(attachment) }
  }

  private func make(_ key: Attachment.Key, isShared: Bool) -> Attachment {
    lastSerial += 1
    let attachment = Attachment(key, serial: lastSerial, isShared: isShared)
    attachment.told = term(of: key.id)
    attachment.stage = .unknown
    table.insert(attachment)
    return attachment
  }

  private func forget(_ attachment: Attachment) {
    attachment.stage = .forgotten
    table.remove(attachment)
  }

  /// Returns true when that was the last one, and the owner has to be told.
  private func removeUser(_ attachment: Attachment) -> Bool {
    guard attachment.stage != .forgotten, !attachment.isOver else { return false }
    attachment.users -= 1
    if attachment.isOver, attachment.stage == .unknown { forget(attachment) }
    return attachment.isOver && attachment.stage != .forgotten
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
      owed.cursor = 0
    }
    if owed.cursor != nil, owed.now.count < OwedAttachments.atATime {
      owed.now += table.scan(&owed.cursor, buckets: OwedAttachments.searchedAtATime).filter(isOwed)
    }
    let now = scheduler.now()
    if now >= owed.laterAt, !owed.later.isEmpty {
      owed.dueCount = owed.later.count
      owed.laterAt = now + OwedAttachments.pause
    }
    for _ in 0..<OwedAttachments.atATime {
      guard let attachment: Attachment = owed.next() else { return }
      if isOwed(attachment) { notifyOwner(attachment) }
    }
  }

  var needsEveryTick: Bool { owed.cursor != nil || !owed.now.isEmpty || !owed.later.isEmpty }

  private func owe(_ attachment: Attachment) {
    owed.now.append(attachment)
    scheduler.stir()
  }

  private func isOwed(_ attachment: Attachment) -> Bool {
    attachment.isOver || attachment.told != term(of: attachment.id)
  }

  private func notifyOwner(_ attachment: Attachment) {
    guard attachment.stage == .known, !scheduler.hasStopped else { return }
    attachment.stage = .asking
    let term = term(of: attachment.id)
    let isDetached: Bool = attachment.isOver
    let query: SessionQuery =
      isDetached
      ? .detach(number: attachment.number)
      : .attach(number: attachment.number, since: owner.term(of: attachment.id))
    let deadline: UInt64 = scheduler.now() + Self.patienceNs
    requests.query(query, attachment.id, attachment.key.principal, deadline: deadline) {
      [self] outcome, _ in
      ownerTold(attachment, isDetached: isDetached, term, outcome.code)
    }
  }

  private func ownerTold(
    _ attachment: Attachment, isDetached: Bool, _ term: Attachment.Term, _ code: SessionCode
  ) {
    guard !scheduler.hasStopped else { return }
    assert(attachment.stage == .asking)
    attachment.stage = .known
    switch code {
    // The session may have ended meanwhile, or be another one.
    case .done, .unknown, .closed, .forbidden: break
    default: return owed.later.append(attachment)
    }
    // Until now this owner has woken nobody here.
    if !isDetached {
      owner.store.watched.add(attachment.id)
      scheduler.due()
    }
    // Subscriptions of a new session with the same name may share it by now.
    if isDetached || code != .done && !attachment.isShared { return forget(attachment) }
    attachment.told = term
    if isOwed(attachment) { owe(attachment) }
  }
}
