import Synchronization

/// The members of a group, divided by their event loops.
///
/// The first broadcast after a change of the group builds this list. Later broadcasts share it, and
/// send each loop a reference to its part.
package final class MembersByLoop: Sendable {
  /// The members on one loop.
  package struct Share: Sendable {
    /// The loop's number, or nil for the members that have no loop in this process.
    package let loop: Int?
    package fileprivate(set) var targets: [Target] = []
    package fileprivate(set) var hasMailboxes: Bool = false
  }

  /// The shares, in the order of their loops' numbers. None is empty.
  package let shares: [Share]

  fileprivate init(_ members: [Target]) {
    var shares: [Share] = []
    // For each loop number, and last for no loop, the index of its share.
    var indices = InlineArray<257, Int16>(repeating: -1)
    for target in members {
      let key: Int = target.loop ?? 256
      if indices[key] < 0 {
        indices[key] = Int16(shares.count)
        shares.append(Share(loop: target.loop))
      }
      shares[Int(indices[key])].targets.append(target)
      if target.isMailbox { shares[Int(indices[key])].hasMailboxes = true }
    }
    shares.sort { $0.loop ?? 256 < $1.loop ?? 256 }
    self.shares = shares
  }
}

extension RecordState {
  /// The address of the state's retained `MembersByLoop`, or 0. It is written at most once.
  private var cache: UnsafeMutablePointer<Atomic<UInt>> {
    unsafe UnsafeMutableRawPointer(pointer + 6).assumingMemoryBound(to: Atomic<UInt>.self)
  }

  private var cached: Unmanaged<MembersByLoop>? {
    let address: UInt = unsafe cache.pointee.load(ordering: .acquiring)
    return unsafe UnsafeRawPointer(bitPattern: address).map { unsafe .fromOpaque($0) }
  }

  fileprivate var membersByLoop: MembersByLoop {
    if let cached = unsafe cached { return unsafe cached.takeUnretainedValue() }
    let fresh = MembersByLoop(members)
    let reference: Unmanaged<MembersByLoop> = unsafe .passRetained(fresh)
    let isFirst: Bool = unsafe cache.pointee.compareExchange(
      expected: 0, desired: UInt(bitPattern: reference.toOpaque()), ordering: .releasing
    ).exchanged
    if !isFirst { unsafe reference.release() }
    return fresh
  }

  /// Frees the state, but not its sets, which it shares with the next state.
  func free() {
    unsafe cached?.release()
    unsafe pointer.deallocate()
  }
}

extension GroupMembers {
  /// The members, divided by their event loops.
  package var byLoop: MembersByLoop { state.membersByLoop }
}
