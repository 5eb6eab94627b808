import AloftEngine
import AloftLog
import AloftMembership

/// The work on a node's small files that is under way, and the actions that wait for it.
struct StoreWrites {
  /// Exists while there is work.
  fileprivate var thread: DiskThread?
  fileprivate var underWay: Int = 0
  fileprivate var held: [ClusterAction] = []

  /// Keeps an action for later if it must not overtake the identity: no log is made or added to,
  /// and the program learns of no membership, before that is on the disk. Links go on.
  mutating func holds(_ action: ClusterAction) -> Bool {
    guard underWay > 0 else { return false }
    switch action {
    case .startLog, .propose, .changeLog, .joined, .memberUp, .memberSuspected, .memberCleared,
      .memberDead, .memberDown, .memberLeft, .slotsChanged, .accepting:
      held.append(action)
      return true
    default: return false
    }
  }
}

/// Writes the node's small files on another thread, so that a slow disk doesn't silence the node.
extension ClusterNode {
  /// - Parameter bytes: of the file with the identity; nil if it stays as it is.
  func save(_ bytes: [UInt8]?) {
    guard let bytes else { return }
    offLoop { [store] in
      do throws(NodeError) {
        try store?.write(identityBytes: bytes)
        return nil
      } catch {
        return error
      }
    } then: { [self] error in
      if let error { return handle(.logEnded(reason: error.description)) }
      guard writes.underWay == 0, !isStopped else { return }
      let held: [ClusterAction] = writes.held
      writes.held = []
      perform(held)
    }
  }

  /// Notes in the directory an end after which it must not be used again.
  func mark(_ reason: ClusterEnd?) {
    // A prepared directory would found its cluster at a later start, when the others are away.
    let isDisplaced: Bool = reason == .displaced && (core.identity.cluster != 0 || isReturning)
    guard isDisplaced || reason == .left else { return }
    offLoop { [store] in
      if isDisplaced { try? store?.markDisplaced() } else { try? store?.markDeparted() }
      return nil
    } then: { _ in
    }
  }

  /// Calls `body` when all files are written, and the directory is free.
  func closeStore(_ body: @escaping @Sendable () -> Void) {
    offLoop { [store] in
      store?.close()
      return nil
    } then: { _ in
      body()
    }
    // The loop may end before it hears of this last work.
    writes.thread.take()?.end()
  }

  /// Runs `work` after all earlier work, and then `done` on the loop.
  private func offLoop(
    _ work: @escaping @Sendable () -> NodeError?,
    then done: @escaping @Sendable (NodeError?) -> Void
  ) {
    writes.underWay += 1
    if writes.thread == nil, !loop.machine.isSimulated { writes.thread = try? DiskThread() }
    let finish: @Sendable (NodeError?) -> Void = { [self] error in
      writes.underWay -= 1
      if writes.underWay == 0 { writes.thread.take()?.end() }
      done(error)
    }
    if let thread: DiskThread = writes.thread { return thread.run(work, thenOn: loop, finish) }
    // Without a thread, the loop waits.
    let error: NodeError? = work()
    loop.executeUnrefused { finish(error) }
  }
}
