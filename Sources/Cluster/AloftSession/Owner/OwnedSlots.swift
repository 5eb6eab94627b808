import AloftAtomics
package import AloftMembership

/// A change of a slot for this node.
package enum SlotEvent: Hashable, Sendable {
  /// This node owns it, and no former owner serves it any more.
  case ready(Slot)
  case lost(Slot)
}

/// Which slots this node owns, and which of them it may serve.
///
/// A slot that changes hands is served by its new owner once no other node can still consider
/// itself the owner: all incarnations that ever owned slots have confirmed that they know of the
/// change, or are over, and then for as long as a lease lasts, unless they have said that they
/// have stopped.
package struct OwnedSlots {
  enum Standing: UInt8 { case foreign, waiting, ready }

  private struct Gain {
    var number: UInt32
    var epoch: Epoch
    var slots: [Slot]
  }

  private(set) var standings = Array(repeating: Standing.foreign, count: Slot.count)
  var events = FIFO<SlotEvent>()
  /// Slots that this node got by a change, and may not serve yet.
  private var waiting: [Gain] = []
  /// The change by which each slot came last, because it may have been lost and regained meanwhile.
  private var gains = Array(repeating: UInt32(0), count: Slot.count)
  package var lastGain: UInt32 = 0
  /// Incarnations that may believe that they own slots.
  private var lives: [Incarnation: NodeID] = [:]
  /// The last change that each incarnation has confirmed.
  private var known: [Incarnation: Epoch] = [:]
  /// For incarnations that are over: when they can't serve slots any more.
  private var ended: [Incarnation: UInt64] = [:]
  private var gone: Set<Incarnation> = []
  /// Grows whenever ``hasStopped(_:isMember:)`` may have changed without a change of members.
  private(set) var endings: UInt64 = 0
  /// The end of each lease, for incarnations that were declared dead a moment ago.
  var leaseEnds: [Incarnation: UInt64] = [:]

  /// The node has only its own slots in memory, and a ``Partition`` has to load them first.
  var isPartitioned: Bool = false
  var loaded: SlotMask = SlotMask()
  /// Slots that were loaded and then lost, and whether any came or went; the partition resets both.
  var released: SlotMask = SlotMask()
  var haveChanged: Bool = false
  /// Slots for which a request has had to wait since the last load began.
  var requested = SlotMask()
  var readCache: ReadCacheWriter?

  @inline(__always)
  subscript(slot: Slot) -> Standing { standings[Int(slot.rawValue)] }

  var isWaiting: Bool { !waiting.isEmpty }

  var owned: [Slot] {
    var slots: [Slot] = []
    Slot.forEachNumber { if standings[$0] != .foreign { slots.append(Slot(rawValue: UInt16($0))) } }
    return slots
  }

  mutating func lose(_ slot: Slot) {
    readCache?.core.revoke(slot)
    if standings[Int(slot.rawValue)] == .ready { events.append(.lost(slot)) }
    standings[Int(slot.rawValue)] = .foreign
    if loaded.remove(slot) { released.insert(slot) }
    haveChanged = true
  }

  mutating func gain(_ slots: [Slot], _ epoch: Epoch) {
    guard !slots.isEmpty else { return }
    lastGain &+= 1
    haveChanged = true
    for slot in slots {
      standings[Int(slot.rawValue)] = .waiting
      gains[Int(slot.rawValue)] = lastGain
    }
    waiting.append(Gain(number: lastGain, epoch: epoch, slots: slots))
  }

  // MARK: The others

  mutating func note(_ node: NodeID, _ incarnation: Incarnation) {
    lives[incarnation] = node
  }

  mutating func announced(_ incarnation: Incarnation, _ epoch: Epoch) {
    // A node that isn't admitted yet, as far as this node knows, may send this as well.
    if known.count > 1_024 { known = known.filter { lives[$0.key] != nil } }
    known[incarnation] = max(known[incarnation] ?? epoch, epoch)
  }

  mutating func isGone(_ incarnation: Incarnation) {
    if gone.count > 1_024 { gone = [] }
    gone.insert(incarnation)
    endings += 1
  }

  /// Whether an incarnation that has owned slots answers no read any more.
  func hasStopped(_ incarnation: Incarnation, isMember: Bool) -> Bool {
    gone.contains(incarnation) || !isMember && lives[incarnation] == nil
  }

  /// Notes the incarnations that are over from now on. One that was followed by a later incarnation
  /// of the same node knows that itself.
  mutating func endLives(now: UInt64, lease: UInt64, current: [UInt64]) {
    for (incarnation, node) in lives {
      let life = current[Int(node.rawValue)]
      guard life != incarnation.rawValue else { continue }
      if life != 0 { gone.insert(incarnation) }
      if ended[incarnation] == nil {
        ended[incarnation] = leaseEnds[incarnation] ?? now + lease
      }
    }
    for (incarnation, until) in ended where until <= now || gone.contains(incarnation) {
      ended[incarnation] = nil
      lives[incarnation] = nil
      known[incarnation] = nil
      endings += 1
    }
  }

  /// Whether no other incarnation can still serve a slot.
  func isAlone(_ own: Incarnation) -> Bool {
    lives.keys.allSatisfy { $0 == own || gone.contains($0) }
  }

  private func knows(_ incarnation: Incarnation) -> UInt64 { known[incarnation]?.rawValue ?? 0 }

  /// The latest time until which slots wait for another node; nil when that depends on others.
  func wait(now: UInt64, own: Incarnation) -> UInt64? {
    for incarnation in lives.keys where incarnation != own && ended[incarnation] == nil {
      if waiting.contains(where: { $0.epoch.rawValue > knows(incarnation) }) { return nil }
    }
    return ended.values.max() ?? now
  }

  /// The slots that may be served from now on.
  mutating func settle(own: Incarnation, isHasty: Bool) -> [Slot] {
    guard !waiting.isEmpty else { return [] }
    let isOver = ended.isEmpty || isHasty
    var ready: [Slot] = []
    var left: [Gain] = []
    for change in waiting {
      let isKnown = lives.keys.allSatisfy { incarnation in
        incarnation == own || ended[incarnation] != nil
          || knows(incarnation) >= change.epoch.rawValue
      }
      guard isOver, isKnown || isHasty else {
        left.append(change)
        continue
      }
      var absent: [Slot] = []
      for slot in change.slots
      where standings[Int(slot.rawValue)] == .waiting && gains[Int(slot.rawValue)] == change.number
      {
        if isPartitioned, !loaded.contains(slot) {
          absent.append(slot)
          continue
        }
        standings[Int(slot.rawValue)] = .ready
        ready.append(slot)
      }
      if !absent.isEmpty {
        left.append(Gain(number: change.number, epoch: change.epoch, slots: absent))
      }
    }
    waiting = left
    return ready
  }
}
