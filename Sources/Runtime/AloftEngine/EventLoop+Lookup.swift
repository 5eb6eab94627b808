import AloftAtomics
package import AloftQueue
import Synchronization

/// Finds the loop of a thread or of an ID. Any thread may use these members. Those that return an
/// unmanaged reference are for code that runs for each message.
extension EventLoop {
  /// The loop of the calling thread.
  package static var current: EventLoop? { unsafe unretainedCurrent?.takeUnretainedValue() }

  @inline(__always)
  static var unretainedCurrent: Unmanaged<EventLoop>? {
    unsafe UnsafeRawPointer(bitPattern: ThreadLocal.eventLoop).map { unsafe .fromOpaque($0) }
  }

  /// The loop that the calling thread would block by waiting, even while it is lent to an actor.
  package static var ofThread: EventLoop? {
    guard let lending = unsafe UnsafeRawPointer(bitPattern: ThreadLocal.lendingLoop)
    else { return current }
    return unsafe Unmanaged<EventLoop>.fromOpaque(lending).takeUnretainedValue()
  }

  /// The loop of a connection, or nil if that loop is gone. Traps on any other loop's thread.
  package static func owner(of id: ConnectionID) -> EventLoop? {
    unsafe unretainedOwner(of: id)?.takeUnretainedValue()
  }

  @inline(__always)
  package static func unretainedOwner(of id: ConnectionID) -> Unmanaged<EventLoop>? {
    if let owner = unsafe LoopTable.owner(of: id) { return unsafe owner }
    checkGone(id)
    return nil
  }

  @inline(never)
  private static func checkGone(_ id: ConnectionID) {
    guard LoopTable.isOfRunningLoop(id) else { return }
    fatalError(
      "a connection was used off its event loop, by a call that needs its state. Other threads "
        + "may write, close, reset, pause and respond. For all else use EventLoop.execute or run")
  }

  /// The loop of a timer, or nil if that loop is gone. Traps on any other loop's thread.
  package static func owner(of id: TimerID) -> Unmanaged<EventLoop>? {
    if let owner = unsafe LoopTable.owner(loop: id.loop) { return unsafe owner }
    guard LoopTable.isOfRunningLoop(id) else { return nil }
    fatalError("timer used off its event loop: use EventLoop.execute")
  }

  /// The loop of a mailbox, if the caller is on its thread.
  @inline(__always)
  package static func unretainedOwner(of id: MailboxID) -> Unmanaged<EventLoop>? {
    unsafe LoopTable.owner(loop: id.loop)
  }

  /// Runs `body` on a mailbox's loop, as `withLoop(numbered:_:)` does.
  package static func withMailboxLoop(
    _ id: MailboxID, _ body: @escaping @Sendable (EventLoop) -> Void
  ) {
    withLoop(numbered: id.loop, body)
  }

  /// Runs `body` on a loop, at once if the caller is on it. Without such a loop, `body` never runs.
  package static func withLoop(
    numbered number: Int, _ body: @escaping @Sendable (EventLoop) -> Void
  ) {
    if let loop = current, loop.number == number { return body(loop) }
    _ = ForeignThread.withLoop(number) { loop in loop.executeUnrefused { body(loop) } }
  }

  /// Calls `body` on the calling thread, and keeps the loop alive meanwhile. Returns nil if no loop
  /// has this number.
  static func withExistingLoop<Value>(_ number: Int, _ body: (EventLoop) -> Value) -> Value? {
    if let loop = current, loop.number == number { return body(loop) }
    return ForeignThread.withLoop(number, body)
  }

  /// Whether a connection's generation can be from this loop, and not only from an earlier loop
  /// with the same number.
  package func mayHave(connection generation: UInt32) -> Bool {
    let age: UInt64 = UInt64((generation &- generationBefore &- 1) & 0xFFF_FFFF) + 1
    // Connections that were never entered use up a few generations.
    return age <= statistics.began.load(ordering: .relaxed) + 65_536
  }

  func mayHave(timer generation: UInt32) -> Bool {
    Int32(bitPattern: generation &- timerGenerationFirst) >= 0
  }
}
