package import AloftAtomics
package import AloftQueue
package import AloftRegistry

/// The result of sending a message.
public enum RouteResult: UInt8, Hashable, Sendable {
  /// It will be delivered, unless the recipient ends before that.
  case accepted
  /// The mailbox, or the connection's queue, is full.
  case full
  /// The backlog of the connection's event loop is full: try again later.
  case busy
  /// The recipient has ended, and its name is about to be removed.
  case closed
  /// The name isn't registered.
  case unknown

  @inlinable @inline(__always)
  package init(_ result: SendResult) {
    self =
      switch result {
      case .accepted: .accepted
      case .full: .full
      case .busy: .busy
      case .closed: .closed
      }
  }
}

/// The results of many sends, counted.
public struct SendCounts: Hashable, Sendable {
  /// Messages that will be handled, unless their targets end before that.
  public private(set) var accepted = 0
  /// Messages refused by mailboxes or connections that were full.
  public private(set) var full = 0
  /// Messages for connections, refused because an event loop's backlog was full.
  public private(set) var busy = 0
  /// Messages to targets that had ended.
  public private(set) var closed = 0
  /// Messages to names that aren't registered.
  public private(set) var unknown = 0

  package init() {}

  package mutating func add(_ result: RouteResult) {
    switch result {
    case .accepted: accepted += 1
    case .full: full += 1
    case .busy: busy += 1
    case .closed: closed += 1
    case .unknown: unknown += 1
    }
  }
}

/// How one member is chosen.
public enum GroupPolicy: Hashable, Sendable {
  /// In turn, over all callers.
  case roundRobin
  /// The member with the shortest queue, as far as is known without asking its event loop: the
  /// best of all in a group of up to eight, and the best of eight that change from call to call
  /// in a larger one. Mailboxes are compared by the messages that wait or are on their way,
  /// where that is known; connections by queued bytes, on their own loop.
  case leastQueued
}

/// Sending by name: a look-up, and a send to what it finds. Any thread; never blocks.
extension Names {
  /// Sends a message, which is released when it isn't accepted.
  @inline(__always)
  package func send(
    _ message: consuming Message, to name: NameKey, priority: UInt8 = 1
  ) -> RouteResult {
    guard let word = looker.find(name) else { return .unknown }
    let target = Target(word: word)
    if target.isMailbox {
      return RouteResult(
        MessageRouter.send(message, to: MailboxID(rawValue: target.rawValue), priority: priority))
    }
    let resolved = target.kind == .record ? findWatched(.name(name)) : target
    return send(message, toAny: resolved, priority: priority)
  }

  package func send(
    _ message: consuming Message, to id: UInt64, priority: UInt8 = 1
  ) -> RouteResult {
    send(message, toAny: find(id), priority: priority)
  }

  package func send(
    _ message: consuming Message, to id: WideID, priority: UInt8 = 1
  ) -> RouteResult {
    send(message, toAny: find(id), priority: priority)
  }

  /// Sends to whom a name was found to stand for.
  package func send(
    _ message: consuming Message, toAny target: Target?, priority: UInt8 = 1
  ) -> RouteResult {
    guard let target else { return .unknown }
    switch target.kind {
    case .mailbox:
      return RouteResult(
        MessageRouter.send(message, to: MailboxID(rawValue: target.rawValue), priority: priority))
    case .connection:
      return write(message, to: ConnectionID(rawValue: target.rawValue))
    case .word, .record:
      return .unknown
    }
  }

  /// The same with a copy of `bytes`, which need no block of their own on their way to a mailbox.
  @inline(__always)
  package func send(
    copying bytes: UnsafeRawBufferPointer, to target: Target, priority: UInt8
  ) -> RouteResult {
    guard target.isMailbox else {
      let message = Message(adopting: unsafe MessageMemory.newMessage(copying: bytes))
      return send(message, toAny: target, priority: priority)
    }
    let id = MailboxID(rawValue: target.rawValue)
    return RouteResult(unsafe id.send(copying: bytes, priority: priority))
  }

  /// The same with a reference that stays the caller's unless the message is accepted.
  @inline(__always)
  package func send(
    _ block: MessageBlock, toAny target: Target?, priority: UInt8
  ) -> RouteResult {
    if let target, target.isMailbox {
      let id = MailboxID(rawValue: target.rawValue)
      return RouteResult(MessageRouter.send(block, to: id, priority: priority))
    }
    return share(block) { send($0, toAny: target, priority: priority) }
  }

  /// Passes a message on with a reference of its own, and gives the caller's up if it is accepted.
  @inline(__always)
  private func share(
    _ block: MessageBlock, _ send: (consuming Message) -> RouteResult
  ) -> RouteResult {
    MessageBlock.retain(block)
    let result = send(Message(adopting: block))
    if result == .accepted { MessageBlock.release(block) }
    return result
  }

  /// Sends a message to each of up to 16 names, which are looked up together, as are then the
  /// mailboxes that they stand for.
  @inline(__always)
  package func send(
    _ keys: UnsafeBufferPointer<NameKey>, priority: UInt8, _ message: (Int) -> Message,
    done: (RouteResult) -> Void
  ) {
    unsafe withUnsafeTemporaryAllocation(of: Target.self, capacity: 16) { targets in
      unsafe lookUp(keys, into: targets)
      for place in 0..<keys.count {
        let target = unsafe targets[place]
        if target.isMailbox {
          let id = MailboxID(rawValue: target.rawValue)
          done(RouteResult(MessageRouter.send(message(place), to: id, priority: priority)))
        } else {
          let target = target.word == 0 ? nil : unsafe find(keys[place])
          done(send(message(place), toAny: target, priority: priority))
        }
      }
    }
  }

  /// Looks up to 16 names up, to send to them at once: a target's word is 0 for nobody, and a
  /// record has to be looked up by itself.
  package func lookUp(
    _ keys: UnsafeBufferPointer<NameKey>, into targets: UnsafeMutableBufferPointer<Target>
  ) {
    unsafe directory.look(keys) { place, target in
      // 0 is nobody: a record without an address.
      unsafe targets[place] = target ?? Target(word: 0)
    }
    unsafe Self.prefetch(UnsafeBufferPointer(rebasing: targets[..<keys.count]))
  }

  /// A connection is written to on its own loop: at once here, from elsewhere when the loop comes
  /// to it. If it has no room then, it is reset, unless it skips.
  /// - Parameter isOffer: whether the caller sees to a refusal.
  func write(
    _ message: consuming Message, to id: ConnectionID, isOffer: Bool = false
  ) -> RouteResult {
    guard let loop = elsewhere(.connection(id.rawValue)) else {
      guard let owner = unsafe LoopTable.owner(of: id) else { return .closed }
      return unsafe owner._withUnsafeGuaranteedRef { loop in
        let result = unsafe message.withUnsafeBytes { unsafe loop.writer.write(id, $0) }
        switch result {
        case .accepted: return .accepted
        case .wouldBlock:
          if isOffer { return .full }
          return loop.rejectedWrites.keepOrReset(id, message.block, isBroadcast: false)
            ? .accepted : .full
        case .closed: return .closed
        }
      }
    }
    let parcel = Parcel(message, priority: 1, tally: nil, isBroadcast: false)
    parcel.targets = [.connection(id.rawValue)]
    let result: SendResult? = EventLoop.withExistingLoop(loop.number) { parcel.post(to: $0) }
    if result == .busy, !isOffer { loop.rejectedWrites.noteMissed([id]) }
    return RouteResult(result ?? .closed)
  }

  // MARK: Groups

  /// A member of the group that takes messages; nil when there is none.
  package func pick(_ group: NameKey, _ policy: GroupPolicy) -> Target? {
    section { directory in
      directory.withMembers(of: group) { members in
        switch policy {
        case .roundRobin: members[members.nextTurn()]
        case .leastQueued: leastQueued(members)
        }
      }
    }
  }

  /// Sends to one member. One who has ended, and whose leaving is under way, is passed over, and so
  /// are those who are full as long as there are others.
  package func send(
    _ message: consuming Message, toOneOf group: NameKey, _ policy: GroupPolicy, priority: UInt8 = 1
  ) -> RouteResult {
    let block = message.take()
    let result = section { directory in
      directory.withMembers(of: group) { members -> RouteResult in
        var result = RouteResult.closed
        if policy == .leastQueued {
          result = offer(block, to: leastQueued(members), priority)
          if result == .accepted { return result }
        }
        let first = members.nextTurn()
        for step in 0..<members.count {
          let place = first + step < members.count ? first + step : first + step - members.count
          let answer = offer(block, to: members[place], priority)
          if answer == .accepted { return answer }
          if answer != .closed { result = answer }
        }
        return result
      }
    }
    if result != .accepted { MessageBlock.release(block) }
    return result ?? .unknown
  }

  /// The same with a reference that stays the caller's unless it is accepted.
  private func offer(_ block: MessageBlock, to target: Target, _ priority: UInt8) -> RouteResult {
    if target.isMailbox {
      return RouteResult(
        MessageRouter.send(block, to: MailboxID(rawValue: target.rawValue), priority: priority))
    }
    guard target.kind == .connection else { return .unknown }
    MessageBlock.retain(block)
    let id: ConnectionID = ConnectionID(rawValue: target.rawValue)
    let result = write(Message(adopting: block), to: id, isOffer: true)
    if result == .accepted { MessageBlock.release(block) }
    return result
  }

  /// The same with a reference that stays the caller's unless the message is accepted.
  package func send(
    _ block: MessageBlock, toOneOf group: NameKey, _ policy: GroupPolicy, priority: UInt8
  ) -> RouteResult {
    // Most of the time the first one takes it, and the only reference is handed on.
    if let first = pick(group, policy), first.isMailbox {
      let id = MailboxID(rawValue: first.rawValue)
      if MessageRouter.send(block, to: id, priority: priority) == .accepted { return .accepted }
    }
    return share(block) { send($0, toOneOf: group, policy, priority: priority) }
  }

  package func memberCount(_ group: NameKey) -> Int {
    section { directory in directory.withMembers(of: group) { $0.count } } ?? 0
  }

  package func members(_ group: NameKey) -> [Target] {
    section { directory in
      directory.withMembers(of: group) { $0.all }
    } ?? []
  }

  /// - Throws: `ownerEnded`, `foreignOwner`, `registryFull`.
  package func join(_ group: NameKey, _ member: Target) throws(AloftError) {
    try check(member)
    try section { directory throws(AloftError) in
      guard let loop = elsewhere(member) else {
        try directory.join(group: group, member)
        if member.kind == .mailbox {
          let id = MailboxID(rawValue: member.rawValue)
          EventLoop.withMailboxLoop(id) { $0.mailboxes.measure(id) }
        }
        return
      }
      if let binding = try directory.enter(group: group, member) {
        bind(binding, member, on: loop)
      }
    }
    if member.kind == .connection, pacedGroups.contains(directory.fingerprint(group: group)) {
      notePaced(ConnectionID(rawValue: member.rawValue))
    }
  }

  /// - Throws: `nameUnknown` without such a group, `notOwner` for one who is no member.
  package func leave(_ group: NameKey, _ member: Target) throws(AloftError) {
    if takeFormerKey(directory.fingerprint(group: group), of: member) { return }
    try section { directory throws(AloftError) in
      try directory.leave(group: group, member)
    }
  }

  /// Looks at all of a small group, and at eight in turn of a large one: of two or more random
  /// choices the better is nearly as good as the best (Mitzenmacher, 1996).
  private func leastQueued(_ members: GroupMembers) -> Target {
    let count = members.count
    let first = members.nextTurn()
    var best = members[first]
    var least = Int.max
    for step in 0..<min(count, Self.lookedAtMax) {
      let place = first + step < count ? first + step : first + step - count
      let queued = Self.queuedHint(members[place])
      if queued < least {
        least = queued
        best = members[place]
      }
    }
    return best
  }

  private static let lookedAtMax = 8
}

extension Names {
  /// Any thread: asks for the mailboxes that are about to be sent to. One after the other each
  /// would be waited for.
  static func prefetch(_ targets: UnsafeBufferPointer<Target>) {
    guard let loop = unsafe EventLoop.unretainedCurrent else { return }
    unsafe loop._withUnsafeGuaranteedRef { loop in
      for place in 0..<targets.count {
        let target = unsafe targets[place]
        guard target.isMailbox else { continue }
        let id = MailboxID(rawValue: target.rawValue)
        if id.loop == loop.number {
          loop.mailboxes.table.prefetch(id)
        } else {
          MailboxGates.prefetch(id)
        }
      }
    }
  }

  /// Any thread: about how much waits for a target; the most there can be when it has ended.
  static func queuedHint(_ target: Target) -> Int {
    switch target.kind {
    case .mailbox: return queuedHint(MailboxID(rawValue: target.rawValue)) ?? .max
    case .connection:
      let id = ConnectionID(rawValue: target.rawValue)
      guard let loop = unsafe LoopTable.owner(of: id) else { return .max - 1 }
      return unsafe loop._withUnsafeGuaranteedRef { $0.writer.queuedBytes(id) }
    case .word, .record: return .max
    }
  }

  /// Any thread: about how many messages wait for a mailbox; nil when it has ended. On its own loop
  /// exact; from elsewhere as its loop last published it, which it does for members of groups.
  static func queuedHint(_ id: MailboxID) -> Int? {
    if let loop = unsafe EventLoop.unretainedOwner(of: id) {
      return unsafe loop._withUnsafeGuaranteedRef { loop in
        unsafe loop.mailboxes.find(id)?.pointee.queue.depth
      }
    }
    guard MailboxAdmission.isOpen(id), let place = MailboxGates.place(id) else { return nil }
    return Int(place.depth)
  }
}
