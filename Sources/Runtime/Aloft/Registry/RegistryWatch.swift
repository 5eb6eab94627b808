internal import AloftAtomics
internal import AloftEngine
internal import AloftRegistry

extension Registry {
  /// A change of a name's owner, or of a group's members.
  public struct Change: Hashable, Sendable {
    /// The previous owner of the name, or the member that has left the group.
    public let gone: Target?
    /// The new owner, or the member that has joined. If both are set, the name was transferred
    /// atomically.
    public let came: Target?

    init(_ change: NameChange) {
      gone = change.gone.flatMap { Target($0) }
      came = change.came.flatMap { Target($0) }
    }
  }

  /// Calls `body` at each change of a key from now on: in order, each exactly once.
  ///
  /// ```swift
  /// let watch = try registry.watch("orders", on: loop) { change in
  ///   print("orders:", change.gone, "->", change.came)
  /// }
  /// print("for now:", watch.initial)
  /// ```
  /// `body` is called on `loop` and must not block. A change is reported after it has happened, so
  /// the name may have yet another owner by then, which is reported next. Undelivered changes are
  /// queued without limit, with some 64 bytes each. A watched name costs a look-up two more loads,
  /// and a change an allocation.
  ///
  /// Any thread; never blocks. The watch lasts until it is cancelled or released.
  /// - Throws: `nameEmpty`, `nameTooLong`.
  public func watch(
    _ key: some RegistryKey, on loop: EventLoop, _ body: @escaping @Sendable (Change) -> Void
  ) throws(AloftError) -> Watch {
    try key.withKey { (key: HashedKey) throws(AloftError) in
      Watch(names.watch(key.key, on: loop.core) { body(Change($0)) })
    }
  }

  /// A subscription to the changes of a key.
  public final class Watch: Sendable {
    /// The owner of the name when the watch began. Later changes are reported.
    public var initial: Target? { initialMembers.first }
    /// The members of the group when the watch began.
    public let initialMembers: [Target]
    private let watch: KeyWatch

    init(_ watch: KeyWatch) {
      self.watch = watch
      initialMembers = watch.initial.compactMap { Target($0) }
    }

    deinit { cancel() }

    /// Ends the watch: `body` isn't called any more once this has returned. If this is called on
    /// another thread than the watch's loop, one call may still be running. Any thread, also from
    /// within `body`. Idempotent.
    public func cancel() { watch.cancel() }
  }
}

extension Registry.Group {
  /// Calls `body` for each member that joins or leaves from now on. See `Registry.watch`.
  public func watch(
    on loop: EventLoop, _ body: @escaping @Sendable (Registry.Change) -> Void
  ) -> Registry.Watch {
    name.withKey { key in
      Registry.Watch(
        registry.names.watch(group: key, on: loop.core) { body(Registry.Change($0)) })
    }
  }
}
