package import AloftAtomics
import AloftQueue
package import AloftRegistry
import Synchronization

/// The registry of a runtime: its logic (`Directory`), and its connection to the event loops, which
/// report the ends of mailboxes and connections and carry messages and notices.
///
/// **Threads**: any, for all calls, unless they say otherwise.
@safe
package final class Names: DirectoryHost, @unchecked Sendable {
  // @unchecked: all is immutable, but for `observer`; `directory` is any thread's.
  /// Numbers of the runtime's loops: names belong to owners on these.
  private let numbers: InlineArray<4, UInt64>
  let loops: [EventLoop]
  let directory: Directory
  let pacedGroups = PacedGroups()
  /// The directory's, for look-ups that count no reference.
  package let looker: NameLooker
  /// Written once, before `isObserved` says so. To be read by whoever wrote it.
  package private(set) var observer: NamesObserver?
  private let isObserved = Atomic<Bool>(false)

  /// Before the loops start: they are told to report ends here.
  package init(loops: [EventLoop]) {
    var numbers = InlineArray<4, UInt64>(repeating: 0)
    for loop in loops { numbers[loop.number >> 6] |= 1 << UInt64(loop.number & 63) }
    self.numbers = numbers
    self.loops = loops
    directory = Directory(seed: Self.seed, memory: .smallPages)
    looker = directory.looker
    super.init()
    directory.attach(self)
    for loop in loops {
      // The loops run no longer than whoever keeps this.
      loop.mailboxes.addClosedHook { [unowned self] id, _ in end(.mailbox(id.rawValue)) }
      loop.closeReports.addNameHook { [unowned self] id in end(id) }
    }
  }

  /// Of the process's hash functions, so that a hashed name is good for every registry.
  package static let seed: UInt64 = {
    var system = SystemRandomNumberGenerator()
    return system.next()
  }()

  // MARK: What the logic asks

  override package func arrangeEnd(of owner: Target) -> Bool {
    switch owner.kind {
    case .mailbox: MailboxAdmission.watch(MailboxID(rawValue: owner.rawValue))
    case .connection: markNamed(ConnectionID(rawValue: owner.rawValue))
    case .word, .record: true
    }
  }

  override package func isAlive(_ owner: Target) -> Bool {
    switch owner.kind {
    case .mailbox:
      return MailboxAdmission.isOpen(MailboxID(rawValue: owner.rawValue))
    case .connection:
      // Elsewhere there is no telling; its own loop finds out when it binds the name.
      let id = ConnectionID(rawValue: owner.rawValue)
      guard let loop = unsafe LoopTable.owner(of: id) else { return true }
      return unsafe loop._withUnsafeGuaranteedRef { $0.connections.isAlive(id) }
    case .word, .record:
      return true
    }
  }

  private func markNamed(_ id: ConnectionID) -> Bool {
    guard let loop = unsafe LoopTable.owner(of: id) else { return false }
    return unsafe loop._withUnsafeGuaranteedRef { $0.connections.mark(id, as: .named) }
  }

  private func end(_ owner: Target) {
    section { $0.end(owner) }
    observed?.ended(owner)
  }

  /// On its loop, before its handler is told.
  private func end(_ id: ConnectionID) {
    let owner: Target = .connection(id.rawValue)
    let keys: [UInt] = section { $0.endListingKeys(owner) }
    unsafe LoopTable.owner(of: id)?._withUnsafeGuaranteedRef {
      $0.closeReports.addFormerKeys(keys, of: id)
    }
    observed?.ended(owner)
  }

  /// Whether a connection of the calling loop lost this key by its end, and its `closed` hasn't
  /// returned. Then the program may still give the key up, or pass it on, once.
  func takeFormerKey(_ fingerprint: UInt, of owner: Target) -> Bool {
    let id = ConnectionID(rawValue: owner.rawValue)
    guard owner.kind == .connection, let loop = unsafe LoopTable.owner(of: id) else { return false }
    return unsafe loop._withUnsafeGuaranteedRef {
      $0.closeReports.takeFormerKey(fingerprint, of: id)
    }
  }

  // MARK: The observer

  /// Has all changes of names told from now on, for as long as the names live. Once.
  package func observe(_ observer: NamesObserver) {
    precondition(self.observer == nil, "the names have an observer")
    self.observer = observer
    isObserved.store(true, ordering: .releasing)
  }

  @inline(__always)
  var observed: NamesObserver? {
    isObserved.load(ordering: .acquiring) ? observer : nil
  }

  // MARK: Sections

  /// Runs `body`, during which nothing that it finds is reclaimed.
  @inline(__always)
  func section<Value, Failure: Error>(
    _ body: (Directory) throws(Failure) -> Value
  ) throws(Failure) -> Value {
    try EpochSections.withEpoch { () throws(Failure) in try body(directory) }
  }

  // MARK: Targets

  func check(_ target: Target) throws(AloftError) {
    let number: Int
    switch target.kind {
    case .mailbox:
      let id = MailboxID(rawValue: target.rawValue)
      guard id.node == 0 else { throw Self.foreign(target) }
      number = id.loop
    case .connection: number = ConnectionID(rawValue: target.rawValue).loop
    case .word, .record: return
    }
    guard numbers[number >> 6] >> UInt64(number & 63) & 1 != 0 else { throw Self.foreign(target) }
  }

  private static func foreign(_ target: Target) -> AloftError {
    AloftError(.foreignOwner, holder: target, "\(target) doesn't belong to this runtime")
  }

  /// The loop that a connection's name has to be bound on, when that is not this thread's.
  func elsewhere(_ target: Target) -> EventLoop? {
    guard target.kind == .connection else { return nil }
    let id = ConnectionID(rawValue: target.rawValue)
    if unsafe LoopTable.owner(of: id) != nil { return nil }
    return loops.first { $0.number == id.loop }
  }
}
