internal import Aloft
internal import AloftAtomics
internal import AloftEngine
internal import AloftMembership
internal import AloftSystem

/// For work that must end at one node before it begins at another.
extension Node {
  /// The node's membership at one moment.
  package struct Lease: Sendable {
    package let time: ContinuousClock.Instant
    package let status: Status
    /// Incarnations above it aren't known here yet.
    package let appliedIndex: UInt64
    /// The longest lease of any member.
    package let length: Duration
  }

  /// Calls `body` at an interval, with nil while the node's home loop doesn't answer. Blocks until
  /// the node has ended.
  package func watchLease(everyMilliseconds interval: UInt32, _ body: (Lease?) -> Void) {
    while true {
      let future: Future<Lease?> = askForLease()
      while future.wait(until: Deadline(milliseconds: 3 * interval)) == nil { body(nil) }
      guard let lease: Lease = future.wait() else { return }
      body(lease)
      usleep(interval * 1_000)
    }
  }

  private func askForLease() -> Future<Lease?> {
    let future = Future<Lease?>()
    let promise = Promise<Lease?>(ended: nil) { future.set($0) }
    relay.loops.send { [self] in
      promise.complete(
        carried.value.map { node in
          let longest: UInt64 =
            node.core.state.members.filter { $0.status != .left }
            .map(node.core.lease(of:)).max() ?? 0
          return Lease(
            time: .now, status: Status(node.status, node.snapshotFigures),
            appliedIndex: node.core.state.appliedIndex, length: .nanoseconds(longest))
        })
    }
    return future
  }

  /// Whether nothing listens at a member's address.
  package func refusesConnections(_ number: Int) async -> Bool {
    guard let member: Member = await status()?.members.first(where: { $0.node == number }) else {
      return false
    }
    return await Promise<Bool>.value(ended: false) { promise in
      relay.loops.send { [self] in
        carried.value?.probe(member.address) { promise.complete($0 == .refused) }
      }
    }
  }
}
