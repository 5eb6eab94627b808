import AloftAtomics
import Synchronization

/// One change of what a name stands for, or of a group's members.
public struct NameChange: Hashable, Sendable {
  /// The former target of the name, or the member that has left.
  public var gone: Target?
  /// The new target, or the member that has joined. If both are set, the name was transferred.
  public var came: Target?
  /// Counted up by one with each change of the name while it is watched.
  public var number: UInt

  package init(gone: Target? = nil, came: Target? = nil, number: UInt = 0) {
    self.gone = gone
    self.came = came
    self.number = number
  }
}

/// Somebody who wants to hear of a name's changes: a queue from any threads to the one that tells.
///
/// The thread that made a change pushes it, so changes may arrive out of their order; but they are
/// numbered without gaps, and what came too early waits here for what is still being pushed.
///
/// **Threads**: `push` any; `deliver` one, to which `wake` has it called; `cancel` any.
@safe
open class Watch: @unchecked Sendable {
  // @unchecked: `pending` and `expected` are the delivering thread's, but for `begin`, which comes
  // before the watch is published; the rest is atomic.
  private struct Node {
    /// The mailbox's, while the node is in it.
    var link: UInt = 0
    let change: NameChange
  }

  private let head = UnsafeMutablePointer<UInt>.allocate(capacity: 1)
  /// Changes that were pushed and not taken yet.
  private let arrived: MailboxWord
  private let isCancelled = Atomic<Bool>(false)
  private var expected: UInt = 0
  private var early: [NameChange] = []

  public init() {
    unsafe head.initialize(to: 0)
    arrived = unsafe MailboxWord(at: head)
  }

  deinit {
    takeAll { _ in }
    unsafe head.deallocate()
  }

  /// Overridden: sees to it that `deliver` is called, soon and on the watch's own thread.
  open func wake() {}

  /// Overridden: reports one change. On the watch's own thread.
  open func report(_ change: NameChange) {}

  /// Before the watch is published: the number of the last change that it doesn't report.
  package func begin(after number: UInt) { expected = number &+ 1 }

  /// Ends the watch. After this returns no new call begins; one may still be running, unless this
  /// is the watch's own thread. Any thread.
  public func cancel() { isCancelled.store(true, ordering: .releasing) }

  package func push(_ change: NameChange) {
    if isCancelled.load(ordering: .relaxed) { return }
    let node = UnsafeMutablePointer<Node>.allocate(capacity: 1)
    unsafe node.initialize(to: Node(change: change))
    if unsafe arrived.push(node) { wake() }
  }

  /// The watch's own thread: tells all that is known, in order.
  public func deliver() {
    for change in takeReady() { deliver(change) }
  }

  /// The watch's own thread: reports a change from `takeReady`, unless the watch has ended.
  package func deliver(_ change: NameChange) {
    if !isCancelled.load(ordering: .acquiring) { report(change) }
  }

  /// The watch's own thread: the changes that are next, in order.
  package func takeReady() -> [NameChange] {
    takeAll { early.append($0) }
    if isCancelled.load(ordering: .acquiring) { early = [] }
    // Signed distances, for the numbers go round.
    early.sort { Int(bitPattern: $0.number &- expected) < Int(bitPattern: $1.number &- expected) }
    var count = 0
    while count < early.count, early[count].number == expected {
      count += 1
      expected &+= 1
    }
    defer { early.removeFirst(count) }
    return Array(early[..<count])
  }

  private func takeAll(_ body: (NameChange) -> Void) {
    var next = unsafe arrived.drain()
    while let taken = unsafe next {
      unsafe next = MailboxWord.next(after: taken)
      let node = unsafe taken.assumingMemoryBound(to: Node.self)
      body(unsafe node.pointee.change)
      unsafe node.deallocate()
    }
  }
}
