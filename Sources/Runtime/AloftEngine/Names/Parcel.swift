import AloftAtomics
import AloftQueue
import AloftRegistry
import Synchronization

/// One message for many targets of one event loop: a single entry of its inbox, however many they
/// are. Places in the mailboxes among them are taken already.
final class Parcel: @unchecked Sendable {
  // @unchecked: filled by the thread that sends it, then read by the one that delivers it.
  /// The delivering loop releases it. The sender may hold the parcel's last reference, and
  /// ThreadSanitizer doesn't see the order that Swift's reference counts give.
  private var message: Message?
  private let byteCount: Int
  private let priority: UInt8
  private let isBroadcast: Bool
  private let tally: BroadcastTally?
  var targets: [Target] = []
  /// How many they were when it was posted. Only its sender uses this.
  private(set) var postedCount: Int = 0
  /// Targets that it was offered to, and those of them that took it.
  private var done = 0
  private var reached = 0
  private var charge: ParcelBacklog.Charge?

  init(
    _ message: consuming Message, priority: UInt8, tally: BroadcastTally?, isBroadcast: Bool = true
  ) {
    self.isBroadcast = isBroadcast
    byteCount = message.block.byteCount
    self.message = consume message
    self.priority = priority
    self.tally = tally
  }

  var word: UInt { unsafe UInt(bitPattern: Unmanaged.passRetained(self).toOpaque()) }

  static func take(_ word: UInt) -> Parcel {
    let pointer = unsafe UnsafeRawPointer(bitPattern: word & ~ItemTag.mask).unsafelyUnwrapped
    return unsafe Unmanaged<Parcel>.fromOpaque(pointer).takeRetainedValue()
  }

  /// On the loop that the targets live on. False when the turn's time was up before the last one.
  func deliver(on loop: EventLoop) -> Bool {
    if loop.isOverdue { leaveOutConnections(on: loop) }
    while done < targets.count {
      let target = targets[done]
      done += 1
      let block = message!.share().take()
      if target.isMailbox {
        let id = MailboxID(rawValue: target.rawValue)
        if loop.delivery.deliver(block, to: id, priority) { reached += 1 }
      } else if loop.rejectedWrites.writeOrReset(
        ConnectionID(rawValue: target.rawValue), adopting: block, isBroadcast: isBroadcast)
      {
        reached += 1
      }
      if loop.scheduler.isTimeUp(after: 1), done < targets.count { return false }
    }
    message = nil
    tally?.add(reached: reached)
    return true
  }

  /// The loop has ended, and the targets with it.
  func drop(on loop: EventLoop) {
    loop.mailStatistics.deadLetters.add(UInt64(targets.count - done))
    tally?.add(reached: reached)
  }

  /// A shutdown has no time left for accepted connections: they are cut off, and counted.
  @inline(never)
  private func leaveOutConnections(on loop: EventLoop) {
    let rest: ArraySlice<Target> = targets[done...]
    targets = rest.filter { target in
      let id = ConnectionID(rawValue: target.rawValue)
      if unsafe target.isMailbox
        || loop.connections.isOpen(id) && loop.connections.find(id)?.pointee.isClient == false
      {
        return true
      }
      loop.shutdown.drain.cutOff(id)
      return false
    }
    done = 0
    loop.shutdown.noteCutOff(\.messages, rest.count - targets.count)
  }

  /// Sends the parcel to a loop that the caller keeps alive. If the inbox is full, it waits in the
  /// loop's backlog. If that is full too, it goes only to its mailboxes, or the result is `busy`.
  func post(to loop: EventLoop) -> SendResult {
    // A stopping loop rejects posted calls, so a broadcast that still arrived would follow a gap.
    if loop.stopRequested.load(ordering: .acquiring) { return .closed }
    loop.departed.remove(from: &targets)
    if targets.isEmpty { return .closed }
    postedCount = targets.count
    let item: UInt = word | ItemTag.parcel
    let buffers: SendBuffers? = EventLoop.current?.sendBuffers
    let buffer: SendBuffers.Buffer? = unsafe buffers?.find(loop.number)
    let isSent: Bool? = unsafe buffer.flatMap { unsafe buffers?.tryAppend(item, $0) }
    if isSent ?? loop.transport.trySendShared(item) { return .accepted }
    charge = loop.backlog.charge(messageBytes: byteCount, to: &targets, atMs: loop.nowMs)
    if charge == nil {
      guard targets.contains(where: \.isMailbox) else {
        _ = Parcel.take(item)
        return .busy
      }
      loop.rejectedWrites.noteMissed(connections)
      targets.removeAll { !$0.isMailbox }
      postedCount = targets.count
    }
    if let buffer = unsafe buffer {
      unsafe buffers?.append(item, buffer)
    } else {
      loop.transport.spill(item)
    }
    return .accepted
  }

  var connections: [ConnectionID] {
    targets.filter { !$0.isMailbox }.map { ConnectionID(rawValue: $0.rawValue) }
  }

  /// Returns the places in mailboxes, for a parcel that wasn't accepted.
  func returnCredits() {
    for target in targets where target.isMailbox {
      MailboxAdmission.returnCredit(MailboxID(rawValue: target.rawValue))
    }
  }
}
