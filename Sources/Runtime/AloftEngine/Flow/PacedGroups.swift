import Synchronization

/// The groups of a runtime for whose room a sender has waited, by their fingerprints. Any thread.
final class PacedGroups: Sendable {
  private struct State {
    var groups: Set<UInt> = []
    /// For groups with mailboxes: the answered waits that no broadcast has needed.
    var places: [UInt: RoomPromises] = [:]
  }

  /// With so many, every group counts as paced.
  private static let groupsMax: Int = 16_384

  private let state = Mutex(State())
  private let hasGroups = Atomic<Bool>(false)

  func insert(_ group: UInt) {
    state.withLock { if $0.groups.count < Self.groupsMax { $0.groups.insert(group) } }
    hasGroups.store(true, ordering: .sequentiallyConsistent)
  }

  func contains(_ group: @autoclosure () -> UInt) -> Bool {
    guard hasGroups.load(ordering: .sequentiallyConsistent) else { return false }
    let group: UInt = group()
    return state.withLock { $0.groups.count == Self.groupsMax || $0.groups.contains(group) }
  }

  /// A sender is told that each mailbox of the group takes a message.
  func promisePlace(in group: UInt, atMs now: UInt64) {
    state.withLock { state in
      if state.places[group] == nil, state.places.count == Self.groupsMax {
        _ = state.places.popFirst()
      }
      state.places[group, default: RoomPromises()].add(1, atMs: now)
    }
  }

  /// Whether a broadcast that has found a mailbox full was promised a place, which it uses up.
  func takePlace(in group: UInt, atMs now: @autoclosure () -> UInt64) -> Bool {
    guard hasGroups.load(ordering: .relaxed) else { return false }
    let now: UInt64 = now()
    return state.withLock { state in
      guard state.places[group]?.count(atMs: now) ?? 0 > 0 else { return false }
      state.places[group]?.add(-1, atMs: now)
      return true
    }
  }
}
