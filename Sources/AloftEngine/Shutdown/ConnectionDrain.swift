// The loop's tables are no sequences.
// swift-format-ignore-file: ReplaceForEachWithForLoop

/// Asks a loop's connections to finish, and finds out when they have.
final class ConnectionDrain {
  enum Scope {
    /// Those that the program's listeners have accepted.
    case clients
    /// Also those that serve their requests.
    case all
  }

  private unowned let loop: EventLoop
  private let scope: Scope
  private var awaited: [ConnectionID]

  init(_ scope: Scope, of loop: EventLoop) {
    self.loop = loop
    self.scope = scope
    awaited = Self.connections(scope, of: loop)
    // Who is still connecting is asked when it opens.
    loop.callEach(awaited.filter(loop.isOpen)) { loop, id in
      if loop.isOpen(id) { loop.handler(of: id)?.draining(id) }
    }
  }

  /// Whether the handlers of all have been told `closed`.
  func isOver() -> Bool {
    while let last: ConnectionID = awaited.last, loop.handler(of: last) == nil {
      awaited.removeLast()
    }
    if awaited.isEmpty { awaited = Self.connections(scope, of: loop) }
    return awaited.isEmpty
  }

  /// Closes the clients' connections at once. Returns how many there were.
  func cutOff() -> Int {
    var count: Int = 0
    unsafe loop.hot.pointee.table.forEach { slot, state in
      guard unsafe state.pointee.phase != .dead, unsafe state.pointee.isClient else { return }
      count += 1
      unsafe loop.drop(slot, state, .shutdown)
    }
    return count
  }

  /// The connections that are still alive, without the runtime's own.
  static func countOfProgram(on loop: EventLoop) -> Int {
    var count: Int = 0
    unsafe loop.hot.pointee.table.forEach { _, state in
      if unsafe state.pointee.phase != .dead, unsafe !state.pointee.isInternal { count += 1 }
    }
    return count
  }

  private static func connections(_ scope: Scope, of loop: EventLoop) -> [ConnectionID] {
    var found: [ConnectionID] = []
    unsafe loop.hot.pointee.table.forEach { slot, state in
      guard unsafe scope == .all || state.pointee.isClient else { return }
      found.append(unsafe loop.id(slot, state.pointee.generation))
    }
    return found
  }
}

extension ConnectionState {
  fileprivate var isInternal: Bool {
    unsafe handler?._withUnsafeGuaranteedRef { $0.isInternal } ?? false
  }

  /// One of the program's listeners has accepted it.
  var isClient: Bool { !flags.contains(.outgoing) && !isInternal }
}
