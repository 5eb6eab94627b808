import AloftRegistry
import Synchronization

/// The account of the parcels that wait for one loop beyond its inbox. Any thread; only senders
/// that have found the inbox full take the lock.
final class ParcelBacklog: Sendable {
  /// Bytes that may wait: a few seconds of a loop's output to a large group.
  static let bytesMax: Int = 64 << 20
  /// Each sender that was told of room has as much, for a burst of small messages, up to this.
  private static let promisedBytesMax: Int = 512 << 20
  /// What a parcel takes beside its message and its targets.
  private static let parcelBytes: Int = 256
  /// Lists of targets that are kept to be shared, for bursts to several groups in turn.
  private static let listsMax: Int = 16

  /// Bytes of the account, which come back when this is released.
  final class Charge: Sendable {
    private let bytes: Int
    private let backlog: ParcelBacklog
    /// The charge for the parcel's targets, which other parcels may have, too.
    private let list: Charge?

    fileprivate init(_ bytes: Int, of backlog: ParcelBacklog, list: Charge? = nil) {
      self.bytes = bytes
      self.backlog = backlog
      self.list = list
      backlog.used.add(bytes, ordering: .relaxed)
    }

    deinit {
      backlog.used.subtract(bytes, ordering: .relaxed)
      if list != nil { backlog.parcelLeft() }
    }
  }

  private struct State {
    var parcels: Int = 0
    var promises = RoomPromises()
    /// The newest last; none without parcels.
    var lists: [(targets: [Target], charge: Charge)] = []
  }

  private let used = Atomic<Int>(0)
  private let state = Mutex(State())

  /// A sender is told that connections of the loop have room.
  func promise(atMs now: UInt64) { state.withLock { $0.promises.add(1, atMs: now) } }

  /// Charges for a message to these targets, and replaces their list by an equal one that waits
  /// already. Nil if that would exceed the limit; the only parcel may have any size.
  func charge(messageBytes: Int, to targets: inout [Target], atMs now: UInt64) -> Charge? {
    let bytes: Int = messageBytes + Self.parcelBytes
    let listBytes: Int = targets.capacity * MemoryLayout<Target>.stride
    return state.withLock { state in
      let known = state.lists.last { $0.targets == targets }
      let total: Int = used.load(ordering: .relaxed) + bytes + (known == nil ? listBytes : 0)
      let promised: Int = Int(state.promises.count(atMs: now)) * Self.bytesMax
      let limit: Int = max(Self.bytesMax, min(promised, Self.promisedBytesMax))
      guard total <= limit || state.parcels == 0 else { return nil }
      let list = known ?? (targets: targets, charge: Charge(listBytes, of: self))
      if known == nil {
        if state.lists.count == Self.listsMax { state.lists.removeFirst() }
        state.lists.append(list)
      }
      targets = list.targets
      state.parcels += 1
      return Charge(bytes, of: self, list: list.charge)
    }
  }

  private func parcelLeft() {
    state.withLock { state in
      state.parcels -= 1
      if state.parcels == 0 { state.lists = [] }
    }
  }
}
