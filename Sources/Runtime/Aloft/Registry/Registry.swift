public import AloftAtomics
public import AloftEngine
public import AloftRegistry
internal import AloftUV

/// Names for mailboxes and connections, and sending by name.
///
/// ```swift
/// let registry = runtime.registry
/// try registry.register("orders", mailbox)
/// registry.send(bytes, to: "orders")
/// if case .mailbox(let orders) = registry.lookUp("orders") { … }
/// let workers = try registry.group("workers")
/// try workers.join(mailbox)
/// workers.send(message, .leastQueued)
/// ```
/// A key is a name of 1 to 255 bytes (`String`, `StaticString`, `Registry.Name`, a span), or a
/// number of 64 or 128 bits (`UInt64`, `UInt128`): three independent name spaces. A name stands for
/// one target at most; a target may have many names. A name belongs to its target: it is removed
/// automatically when the mailbox or connection ends. A connection loses its names and groups
/// before its peer sees the end; until its `closed` returns, its loop may still unregister, replace
/// or leave them without an error. A mailbox's names are removed with its `closed`, and can be
/// registered by another as soon as it is closed.
///
/// **Threads**: any, for all calls. **Blocking**: no call blocks. Look-ups write nothing, take no
/// lock and never wait, not even while the tables grow. Each change of a name is atomic, and all
/// threads see the changes in the same order. **Cost**: O(1). A name of 24 bytes takes 60 bytes
/// more than its own.
///
/// The tables are those of `NameTable`'s sources (CLHT, 2015; DLHT, 2024; linear hashing, 1980).
/// `docs/internals/ENGINE.md` shows that no name outlives its owner.
public struct Registry: Sendable {
  let names: Names
  /// That of `names`, for look-ups that are part of programs' own code.
  @usableFromInline let looker: NameLooker

  init(_ names: Names) {
    self.names = names
    looker = names.looker
  }

  /// What a name stands for.
  public enum Target: Hashable, Sendable {
    /// A mailbox, to which messages go.
    case mailbox(Mailbox)
    /// A connection, to which messages are written.
    case connection(Connection)
  }

  // MARK: Looking up

  /// Looks up what a name stands for at this moment; nil if it isn't registered, empty or too long.
  /// Counts no reference and allocates nothing.
  @inlinable @inline(__always) @_effects(releasenone)
  public func lookUp(_ name: String) -> Target? {
    // Unlike `span`, this calls nothing in the standard library. It succeeds for all Swift strings.
    let found: UInt64?? = unsafe name.utf8.withContiguousStorageIfAvailable { [looker] in
      guard Name.lengths ~= $0.count else { return nil }
      return unsafe looker.find(looker.key(UnsafeRawBufferPointer($0)))
    }
    guard let word: UInt64 = found ?? nil else { return nil }
    if AloftRegistry.Target(word: word).isMailbox { return .mailbox(Mailbox(rawValue: word)) }
    return findRare(name, word)
  }

  @usableFromInline @inline(never) @_effects(releasenone)
  func findRare(_ name: String, _ word: UInt64) -> Target? {
    unsafe name.utf8.span.withUnsafeBytes {
      unsafe findRare(looker.key($0), AloftRegistry.Target(word: word))
    }
  }

  /// Looks up a name that is a literal in the program's text.
  @inline(__always)
  public func lookUp(_ name: StaticString) -> Target? { unsafe find(name.bytes) }

  /// Looks up a name by its bytes.
  @inline(__always)
  public func lookUp(_ name: RawSpan) -> Target? {
    unsafe name.withUnsafeBytes { unsafe find($0) }
  }

  /// Looks up a name that was hashed before: for names that are used repeatedly.
  @inlinable @inline(__always)
  public func lookUp(_ name: Name) -> Target? {
    name.lookUpAtOnce(in: looker, mailbox: { .mailbox(Mailbox(rawValue: $0)) }, other: { find($0) })
  }

  @usableFromInline @inline(never)
  func find(_ name: Name) -> Target? { name.withKey { find($0) } }

  /// Looks up a number of 64 bits.
  public func lookUp(_ id: UInt64) -> Target? { names.find(id).flatMap { Target($0) } }

  /// Looks up a number of 128 bits.
  public func lookUp(_ id: UInt128) -> Target? {
    names.find(WideID(id)).flatMap { Target($0) }
  }

  /// Looks up many names, sixteen at a time, so that waits for memory overlap. The results are
  /// those of separate calls of `lookUp`. `body` is called for each, in order.
  @inlinable
  public func lookUp(
    each names: Span<Name>, _ body: (_ place: Int, _ target: Target?) -> Void
  ) {
    for start in stride(from: 0, to: names.count, by: 16) {
      let places: Range<Int> = start..<min(start + 16, names.count)
      Name.prefetch(names.extracting(places), in: looker)
      for place in places { body(place, lookUp(names[place])) }
    }
  }

  @inline(__always)
  private func find(_ bytes: UnsafeRawBufferPointer) -> Target? {
    guard Name.lengths ~= bytes.count else { return nil }
    return unsafe find(looker.key(bytes))
  }

  @inline(__always)
  private func find(_ key: NameKey) -> Target? {
    guard let word = looker.find(key) else { return nil }
    let target = AloftRegistry.Target(word: word)
    if target.isMailbox { return .mailbox(Mailbox(rawValue: target.rawValue)) }
    return findRare(key, target)
  }

  /// Must free nothing: `lookUp` promises that to the compiler.
  @inline(never)
  private func findRare(_ key: NameKey, _ target: AloftRegistry.Target) -> Target? {
    (target.kind == .record ? names.findWatched(.name(key)) : target).flatMap { Target($0) }
  }

  // MARK: Changing

  /// Gives a free name to `target`. Repeating the call is no error and changes nothing.
  ///
  /// A connection's name is visible at once. On any other thread than the connection's loop, this
  /// may succeed for a connection that has just closed; the name is then removed automatically.
  ///
  /// - Throws: `nameTaken` with its `holder`; `ownerEnded` for a target that has ended or never
  ///   existed; `foreignOwner` for one of another runtime; `nameEmpty`, `nameTooLong`;
  ///   `registryFull`.
  public func register(
    _ key: some RegistryKey, _ target: some RegistryTarget
  ) throws(AloftError) {
    try key.withKey { key throws(AloftError) in
      try names.register(key.key, target.registryTarget.word)
    }
  }

  /// Removes a name, if it belongs to `target`.
  /// - Throws: `nameUnknown` when it isn't registered, `notOwner` with its `holder` when it belongs
  ///   to another target; `nameEmpty`, `nameTooLong`.
  public func unregister(
    _ key: some RegistryKey, _ target: some RegistryTarget
  ) throws(AloftError) {
    try key.withKey { key throws(AloftError) in
      try names.unregister(key.key, target.registryTarget.word)
    }
  }

  /// Transfers a name from one target to another atomically: there is no moment at which it has no
  /// owner. `expected` may have ended.
  /// - Throws: `nameUnknown`, `notOwner` with the `holder` when it isn't `expected`; otherwise as
  ///   `register`.
  public func replace(
    _ key: some RegistryKey, expected: some RegistryTarget, with target: some RegistryTarget
  ) throws(AloftError) {
    try key.withKey { key throws(AloftError) in
      try names.replace(
        key.key, expected.registryTarget.word, with: target.registryTarget.word)
    }
  }

  /// Gives a name to `target`, whether or not it has another owner, and returns the previous one.
  /// - Throws: as `register`, except for `nameTaken`.
  @discardableResult
  public func takeOver(
    _ key: some RegistryKey, _ target: some RegistryTarget
  ) throws(AloftError) -> Target? {
    try key.withKey { key throws(AloftError) in
      try names.takeOver(key.key, target.registryTarget.word).flatMap { Target($0) }
    }
  }

  // MARK: The whole

  /// The number of registered names. Like the other counts, it is exact while nothing changes.
  public var nameCount: Int { names.nameCount }
  /// The number of registered numbers of 64 and 128 bits.
  public var idCount: Int { names.idCount }
  /// The number of groups that have members.
  public var groupCount: Int { names.groupCount }

  /// Bytes of memory that the registry uses.
  public var memoryBytes: Int { names.memoryBytes }

  /// Calls `body` for each name and its target, in no particular order, until it returns false.
  ///
  /// Other threads aren't blocked meanwhile. A name that exists throughout is visited exactly once;
  /// one that is added or removed meanwhile, once or not at all. Everything else on the calling
  /// event loop waits, and memory of removed names isn't reused while this runs. That takes tens of
  /// milliseconds for a million names. `body` may use the registry.
  public func forEachName(_ body: (_ name: RawSpan, _ target: Target) -> Bool) {
    unsafe names.forEachName { name, target in
      guard let target = Target(target) else { return true }
      return unsafe body(name.bytes, target)
    }
  }

  /// Calls `body` for each registered number of 64 bits, as `forEachName` does.
  public func forEachID(_ body: (_ id: UInt64, _ target: Target) -> Bool) {
    names.forEachID { id, target in Target(target).map { body(id, $0) } ?? true }
  }

  /// Calls `body` for each registered number of 128 bits, as `forEachName` does.
  public func forEachWideID(_ body: (_ id: UInt128, _ target: Target) -> Bool) {
    names.forEachWideID { id, target in
      Target(target).map { body(UInt128(id.high) << 64 | UInt128(id.low), $0) } ?? true
    }
  }

  /// Calls `body` for each group that has members, as `forEachName` does.
  public func forEachGroup(_ body: (_ name: RawSpan, _ members: Int) -> Bool) {
    unsafe names.forEachGroup { name, members in unsafe body(name.bytes, members.count) }
  }
}

extension Runtime {
  /// The names of this runtime's mailboxes and connections.
  public var registry: Registry { Registry(group.names) }
}

extension Registry.Target {
  /// Nil if it is neither, but a word of Aloft's own.
  @inline(__always)
  init?(_ target: AloftRegistry.Target) {
    switch target.kind {
    case .mailbox: self = .mailbox(Mailbox(rawValue: target.rawValue))
    case .connection: self = .connection(Connection(ConnectionID(rawValue: target.rawValue)))
    case .word, .record: return nil
    }
  }

  var word: AloftRegistry.Target {
    switch self {
    case .mailbox(let mailbox): .mailbox(mailbox.rawValue)
    case .connection(let connection): .connection(connection.rawValue)
    }
  }
}

/// What a name can stand for: `Mailbox`, `Connection`, or a target that was looked up.
public protocol RegistryTarget {
  /// The value as a target.
  var registryTarget: Registry.Target { get }
}

extension Mailbox: RegistryTarget {
  /// The mailbox as a target.
  public var registryTarget: Registry.Target { .mailbox(self) }
}

extension Connection: RegistryTarget {
  /// The connection as a target.
  public var registryTarget: Registry.Target { .connection(self) }
}

extension Registry.Target: RegistryTarget {
  /// Itself.
  public var registryTarget: Registry.Target { self }
}

extension WideID {
  init(_ id: UInt128) {
    self.init(
      high: UInt64(truncatingIfNeeded: id >> 64), low: UInt64(truncatingIfNeeded: id))
  }
}
