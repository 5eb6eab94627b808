import Synchronization

/// The groups of a runtime for whose room a sender has waited, by their fingerprints. Any thread.
final class PacedGroups: Sendable {
  private struct State {
    var groups: Set<UInt> = []
    /// For groups with bounded mailboxes: the answered waits that no broadcast has followed.
    var places: [UInt: Int] = [:]
  }

  /// With so many, every group counts as paced.
  private static let groupsMax: Int = 16_384
  /// Senders may wait and then send nothing, which must not add up for ever.
  private static let placesMax: Int = 65_536

  private let state = Mutex(State())
  private let hasGroups = Atomic<Bool>(false)
  private let hasPlaces = Atomic<Bool>(false)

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
  func promisePlace(in group: UInt) {
    state.withLock { state in
      if state.places[group] == nil, state.places.count == Self.groupsMax {
        _ = state.places.popFirst()
      }
      state.places[group] = min(state.places[group, default: 0] + 1, Self.placesMax)
      hasPlaces.store(true, ordering: .relaxed)
    }
  }

  /// Whether a broadcast was promised a place in each mailbox, which it has used up now.
  @inline(__always)
  func takePlace(in group: @autoclosure () -> UInt) -> Bool {
    hasPlaces.load(ordering: .relaxed) && takePromisedPlace(in: group())
  }

  private func takePromisedPlace(in group: UInt) -> Bool {
    state.withLock { state in
      guard let count: Int = state.places[group] else { return false }
      state.places[group] = count > 1 ? count - 1 : nil
      hasPlaces.store(!state.places.isEmpty, ordering: .relaxed)
      return true
    }
  }
}
