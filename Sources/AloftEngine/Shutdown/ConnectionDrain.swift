/// Asks a loop's connections to finish, and ends those that don't do so themselves.
final class ConnectionDrain {
  private unowned let loop: EventLoop
  /// Connections whose `draining` waits on the loop's work list.
  private(set) var untold: Int = 0
  /// Those that aren't read any more, and close when their answers are written.
  private var held: [ConnectionID] = []
  /// Whether a connection is held, or about to be.
  private(set) var expectsAnswers: Bool = false

  init(_ loop: EventLoop) { self.loop = loop }

  /// Who is still connecting is asked when it opens.
  func tell(_ scope: OpenConnections.Scope) {
    let open: [ConnectionID] = OpenConnections.list(scope, of: loop).filter(loop.isOpen)
    untold += open.count
    loop.callEach(open) { [self] loop, id in
      untold -= 1
      if loop.isOpen(id) { loop.handler(of: id)?.draining(id) }
    }
  }

  /// Only clients are held.
  func hold(_ id: ConnectionID) {
    guard loop.isOpen(id), unsafe loop.find(id)?.pointee.isClient == true else {
      return loop.close(id)
    }
    loop.pauseReading(id)
    held.append(id)
    expectsAnswers = true
  }

  /// Without a name or a group, a task's connection is answered by that task alone.
  func expectHold(of id: ConnectionID) {
    if unsafe loop.find(id)?.pointee.flags.contains(.named) == true { expectsAnswers = true }
  }

  func releaseNamesOfHeld() {
    loop.callEach(held) { loop, id in
      if let state = unsafe loop.find(id) { unsafe loop.releaseNames(id.slot, state) }
    }
  }

  func closeHeld() {
    loop.callEach(held) { $0.close($1) }
    held = []
  }

  /// Closes a connection at once, and counts it.
  func cutOff(_ id: ConnectionID) {
    guard let state = unsafe loop.find(id), unsafe state.pointee.phase != .dead else { return }
    loop.shutdown.noteCutOff(\.connections)
    unsafe loop.drop(id.slot, state, .shutdown)
  }
}
