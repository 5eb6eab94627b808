import AloftAtomics
import AloftQueue
import AloftRegistry
import AloftSystem
import Synchronization

/// Calls to names that no open mailbox has at the moment, as between a worker's stop and its start.
///
/// The calls to one name wait in a line, which watches the name. The line is sent on the new
/// owner's own loop, and later calls join it until that is done, so calls keep their order. While
/// no line exists, calls read one atomic word here and take no lock.
final class CallsAwaitingNames: @unchecked Sendable {
  // @unchecked: the lock guards the tables and the lines. No request is released under it, because
  // that may end its call.
  static let shared = CallsAwaitingNames()

  private struct Name: Hashable {
    let registry: ObjectIdentifier
    let key: KeptKey
  }

  private final class Line: @unchecked Sendable {
    // @unchecked: guarded by the lock.
    let names: Names
    let key: KeptKey
    /// By their numbers, which rise.
    var requests: [UInt64: CallRequest] = [:]
    var watches: (name: KeyWatch, runtime: EndWatch)?
    /// The loops that are sending its requests.
    var senders: Int = 0

    init(_ names: Names, _ key: KeptKey) {
      self.names = names
      self.key = key
    }

    var name: Name { Name(registry: ObjectIdentifier(names), key: key) }
  }

  private let lock = Lock()
  private let lineCount = Atomic<Int>(0)
  private var lines: [Name: Line] = [:]
  private var places: [ObjectIdentifier: (line: Line, number: UInt64)] = [:]
  private var lastNumber: UInt64 = 0

  var isEmpty: Bool { lineCount.load(ordering: .sequentiallyConsistent) == 0 }

  /// Has a call by name wait for the name's next owner.
  func add(_ request: CallRequest) { _ = add(request, beginsLine: true) }

  /// The same if other calls wait for that name; else false.
  func addBehindOthers(_ request: CallRequest) -> Bool {
    !isEmpty && add(request, beginsLine: false)
  }

  private func add(_ request: CallRequest, beginsLine: Bool) -> Bool {
    guard let (names, key) = request.name else { preconditionFailure("a call without a name") }
    let fresh = Line(names, key)
    let joined: Line? = lock.withLock {
      guard let line = lines[fresh.name] ?? (beginsLine ? fresh : nil) else { return nil }
      lines[line.name] = line
      lineCount.store(lines.count, ordering: .sequentiallyConsistent)
      lastNumber += 1
      line.requests[lastNumber] = request
      places[ObjectIdentifier(request.call)] = (line, lastNumber)
      request.call.awaitsName()
      return line
    }
    guard let joined else { return false }
    if joined === fresh { watch(fresh) }
    if request.call.isOver { remove(request.call) }
    return true
  }

  /// Forgets a call that has ended.
  func remove(_ call: PendingCall) {
    guard !isEmpty else { return }
    let removed: (line: Line, request: CallRequest?)? = lock.withLock {
      guard let (line, number) = places.removeValue(forKey: ObjectIdentifier(call)) else {
        return nil
      }
      return (line, line.requests.removeValue(forKey: number))
    }
    if let removed { closeIfEmpty(removed.line) }
  }

  private func watch(_ line: Line) {
    let loop: EventLoop = line.names.loops[0]
    let name: KeyWatch = line.key.withKey {
      line.names.watch($0, on: loop) { [self] _ in lookUp(line) }
    }
    let runtime = EndWatch { [self] _ in fail(line, .runtimeClosed) }
    let isOpen: Bool = lock.withLock {
      guard lines[line.name] === line else { return false }
      line.watches = (name, runtime)
      return true
    }
    guard isOpen else { return name.cancel() }
    EndWatch.monitor(loop, runtime)
    // It may have got an owner before the watch began.
    lookUp(line)
  }

  private func lookUp(_ line: Line) {
    guard let owner = owner(of: line) else { return }
    EventLoop.withMailboxLoop(owner.firstHop) { [self] loop in
      // By a job: this may be called from within a send that has failed.
      loop.executeUnrefused { [self] in send(line, to: owner) }
    }
  }

  private func owner(of line: Line) -> MailboxID? {
    let found: Result<MailboxID?, AloftError> = line.key.withKey { key in
      Result { () throws(AloftError) in try CallRequest.openMailbox(named: key, in: line.names) }
    }
    if case .failure(let error) = found { fail(line, error) }
    return try? found.get()
  }

  /// On the mailbox's loop, where a send takes effect at once. If the name has changed its owner
  /// again, the watch reports that.
  private func send(_ line: Line, to id: MailboxID) {
    guard owner(of: line) == id else { return }
    lock.withLock { line.senders += 1 }
    for request in takeAll(line) { request.send(to: id) }
    lock.withLock { line.senders -= 1 }
    if !closeIfEmpty(line) { lookUp(line) }
  }

  private func fail(_ line: Line, _ error: AloftError) {
    repeat {
      for request in takeAll(line) { request.call.fail(error) }
    } while !closeIfEmpty(line)
  }

  /// Oldest first.
  private func takeAll(_ line: Line) -> [CallRequest] {
    let taken: [UInt64: CallRequest] = lock.withLock {
      for request in line.requests.values { places[ObjectIdentifier(request.call)] = nil }
      defer { line.requests = [:] }
      return line.requests
    }
    return taken.sorted { $0.key < $1.key }.map(\.value)
  }

  /// False if calls wait in it. One that is being sent is closed by its last sender.
  @discardableResult
  private func closeIfEmpty(_ line: Line) -> Bool {
    var watches: (name: KeyWatch, runtime: EndWatch)?
    let isEmpty: Bool = lock.withLock {
      guard line.requests.isEmpty else { return false }
      guard line.senders == 0, lines[line.name] === line else { return true }
      lines[line.name] = nil
      if lines.isEmpty { (lines, places) = ([:], [:]) }
      lineCount.store(lines.count, ordering: .sequentiallyConsistent)
      watches = line.watches.take()
      return true
    }
    watches?.name.cancel()
    watches?.runtime.cancel()
    return isEmpty
  }
}
