// The loop's tables are no sequences.
// swift-format-ignore-file: ReplaceForEachWithForLoop

/// The connections of a loop whose handlers haven't been told `closed`. Those that open meanwhile
/// belong to them, because they are asked to finish, too.
final class OpenConnections: AcceptedWork {
  enum Scope {
    /// Those that the program's listeners have accepted.
    case clients
    /// Those that the listener with this tag has accepted.
    case listener(UInt16)
    /// Also those that serve their requests.
    case all

    func contains(_ state: UnsafeMutablePointer<ConnectionState>) -> Bool {
      switch self {
      case .clients: unsafe state.pointee.isClient
      case .listener(let tag): unsafe state.pointee.listener == tag
      case .all: true
      }
    }
  }

  private unowned let loop: EventLoop
  private let scope: Scope
  private var awaited: [ConnectionID] = []

  init(_ scope: Scope, of loop: EventLoop) {
    self.loop = loop
    self.scope = scope
  }

  func isAwaited() -> Bool {
    while let last: ConnectionID = awaited.last, loop.connections.handler(of: last) == nil {
      awaited.removeLast()
    }
    if awaited.isEmpty { awaited = Self.list(scope, of: loop) }
    return !awaited.isEmpty
  }

  /// Those that are still alive, without the runtime's own and those that are counted already.
  func countUnfinished() -> Int {
    Self.list(scope, of: loop).count { id in
      if loop.shutdown.drain.isCounted(id) { return false }
      return unsafe loop.connections.find(id).map {
        unsafe $0.pointee.phase != .dead && !$0.pointee.isInternal
      } ?? false
    }
  }

  static func list(_ scope: Scope, of loop: EventLoop) -> [ConnectionID] {
    var found: [ConnectionID] = []
    unsafe loop.connections.table.forEachSlot { slot, state in
      guard unsafe scope.contains(state) else { return }
      found.append(unsafe loop.connections.id(slot, state))
    }
    return found
  }
}

/// The closed connections of the program whose output is still in the kernel. Once their sockets
/// are closed, any byte from a peer draws a reset, which destroys that output.
final class LingeringOutput: AcceptedWork {
  private unowned let loop: EventLoop

  init(_ loop: EventLoop) { self.loop = loop }

  func isAwaited() -> Bool { loop.driver.isLingering() }

  func countUnfinished() -> Int {
    loop.driver.countUndelivered(except: loop.shutdown.drain.countedSlots)
  }
}

extension ConnectionState {
  var isInternal: Bool { unsafe handler?._withUnsafeGuaranteedRef { $0.isInternal } ?? false }

  /// One of the program's listeners has accepted it.
  var isClient: Bool { !flags.contains(.outgoing) && !isInternal }
}
