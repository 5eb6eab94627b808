internal import AloftAtomics
public import AloftEngine
public import AloftQueue
internal import AloftRegistry

extension Registry {
  /// The group with that name. It exists from its first member until its last one has left.
  /// - Throws: `nameEmpty`, `nameTooLong`.
  public func group(_ name: String) throws(AloftError) -> Group {
    Group(registry: self, name: try Name(name))
  }

  /// The group with a name that was hashed before.
  public func group(_ name: Name) -> Group { Group(registry: self, name: name) }

  /// Many targets with one name, in a separate name space.
  ///
  /// ```swift
  /// let workers = try registry.group("workers")
  /// try workers.join(mailbox)
  /// workers.send(message)                  // to one, in turn
  /// workers.send(message, .leastQueued)    // to the one with the shortest queue
  /// workers.broadcast(message)             // to all
  /// ```
  /// A member leaves automatically when it ends. A target may be in many groups, once in each.
  ///
  /// **Threads**: any, for all calls; none blocks. Sending and picking take no lock, and see the
  /// members of one moment. **Cost**: a look-up, and a number of steps that grows with the
  /// logarithm of the group's size, for sending, picking, joining and leaving.
  public struct Group: Sendable, Hashable {
    let registry: Registry
    /// The group's name.
    public let name: Name

    public static func == (a: Group, b: Group) -> Bool {
      a.registry.names === b.registry.names && a.name == b.name
    }
    public func hash(into hasher: inout Hasher) { hasher.combine(name) }

    private var names: Names { registry.names }

    /// How one member of many is chosen.
    public typealias Policy = GroupPolicy

    /// Makes `target` a member. Repeating the call is no error and changes nothing. For a
    /// connection of another event loop, see `register`.
    /// - Throws: `ownerEnded`, `foreignOwner`, `registryFull`.
    public func join(_ target: some RegistryTarget) throws(AloftError) {
      try name.withKey { (key: NameKey) throws(AloftError) in
        try names.join(key, target.registryTarget.word)
      }
    }

    /// - Throws: `nameUnknown` when the group has no members, `notOwner` when `target` isn't one.
    public func leave(_ target: some RegistryTarget) throws(AloftError) {
      try name.withKey { (key: NameKey) throws(AloftError) in
        try names.leave(key, target.registryTarget.word)
      }
    }

    /// Picks a member; nil when there is none. It may have ended a moment ago; `send` skips such
    /// members.
    public func pick(_ policy: Policy = .roundRobin) -> Target? {
      name.withKey { names.pick($0, policy).flatMap { Target($0) } }
    }

    /// Sends a message to one member. A member that has ended or is full is skipped while there are
    /// others. Returns `unknown` if there are no members.
    @discardableResult
    public func send(
      _ message: consuming Message, _ policy: Policy = .roundRobin,
      priority: MessagePriority = .normal
    ) -> SendResult {
      let block = message.take()
      return name.withKey {
        names.send(Message(adopting: block), toOneOf: $0, policy, priority: priority.rawValue)
      }
    }

    /// Sends a message to all present members. They share its bytes; each mailbox costs 64 bytes
    /// more. Another event loop gets one entry in its inbox for all of its members.
    ///
    /// A burst that the inbox has no room for waits in that loop's backlog, in order, up to 64 MiB.
    /// Beyond that, the members on that loop don't count as accepting, and miss the message, as
    /// does a member whose own queue or mailbox is full. A connection that misses a message is
    /// reset, unless it has `skipsWhenFull`. To wait for room instead, pass a time limit or use
    /// ``whenRoom(within:_:)``.
    /// - Returns: the number of members, and how many of them accepted the message. A connection of
    ///   another event loop counts once that loop has been asked to write.
    @discardableResult
    public func broadcast(
      _ message: consuming Message, priority: MessagePriority = .normal
    ) -> (accepted: Int, members: Int) {
      let block = message.take()
      return name.withKey {
        names.broadcast(Message(adopting: block), to: $0, priority: priority.rawValue)
      }
    }

    /// Sends a message to all members, and reports how many it has reached. For connections of
    /// other event loops that is known only when their loops have written it; a connection without
    /// room, because its peer doesn't read, isn't counted.
    /// - Parameter completion: called once, on the last thread to finish; must not block.
    /// - Returns: the same as `broadcast(_:priority:)`.
    @discardableResult
    public func broadcast(
      _ message: consuming Message, priority: MessagePriority = .normal,
      completion: @escaping @Sendable (_ reached: Int, _ members: Int) -> Void
    ) -> (accepted: Int, members: Int) {
      let block = message.take()
      return name.withKey {
        names.broadcast(
          Message(adopting: block), to: $0, priority: priority.rawValue, completion: completion)
      }
    }

    /// The present members.
    public var members: [Target] {
      name.withKey { names.members($0).compactMap { Target($0) } }
    }

    /// The present number of members.
    public var count: Int { name.withKey { names.memberCount($0) } }
  }
}
