import AloftAtomics
import AloftQueue
import AloftRegistry
import Synchronization

/// One message for many targets of one event loop: a single entry of its inbox, however many they
/// are. Places in the mailboxes among them are taken already.
final class Parcel: @unchecked Sendable {
  // @unchecked: filled by the thread that sends it, then read by the one that delivers it.
  private let message: Message
  private let priority: UInt8
  private let isBroadcast: Bool
  private let tally: BroadcastTally?
  var targets: [Target] = []
  /// How many they were when it was posted. Only its sender uses this.
  fileprivate(set) var postedCount: Int = 0
  /// Targets that it was offered to, and those of them that took it.
  private var done = 0
  private var reached = 0
  private var charge: ParcelBacklog.Charge?

  init(
    _ message: consuming Message, priority: UInt8, tally: BroadcastTally?, isBroadcast: Bool = true
  ) {
    self.isBroadcast = isBroadcast
    self.message = message
    self.priority = priority
    self.tally = tally
  }

  var word: UInt { unsafe UInt(bitPattern: Unmanaged.passRetained(self).toOpaque()) }

  static func take(_ word: UInt) -> Parcel {
    let pointer = unsafe UnsafeRawPointer(bitPattern: word & ~EventLoop.Tag.mask).unsafelyUnwrapped
    return unsafe Unmanaged<Parcel>.fromOpaque(pointer).takeRetainedValue()
  }

  /// On the loop that the targets live on. False when the turn's time was up before the last one.
  fileprivate func deliver(on loop: EventLoop) -> Bool {
    while done < targets.count {
      let target = targets[done]
      done += 1
      let block = message.share().take()
      if target.isMailbox {
        reached += loop.deliverReserved(block, to: MailboxID(rawValue: target.rawValue), priority)
      } else if loop.writeOrReset(
        ConnectionID(rawValue: target.rawValue), adopting: block, isBroadcast: isBroadcast)
      {
        reached += 1
      }
      if loop.isTimeUp(after: 1), done < targets.count { return false }
    }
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
  fileprivate func leaveOutConnections(on loop: EventLoop) {
    let rest: ArraySlice<Target> = targets[done...]
    targets = rest.filter { target in
      let id = ConnectionID(rawValue: target.rawValue)
      if unsafe target.isMailbox || loop.isOpen(id) && loop.find(id)?.pointee.isClient == false {
        return true
      }
      loop.shutdown.drain.cutOff(id)
      return false
    }
    done = 0
    loop.shutdown.noteCutOff(\.messages, rest.count - targets.count)
  }

  /// False when the backlog has no room for it.
  fileprivate func charge(to backlog: ParcelBacklog, atMs now: UInt64) -> Bool {
    charge = backlog.charge(messageBytes: message.block.byteCount, to: &targets, atMs: now)
    return charge != nil
  }

  var connections: [ConnectionID] {
    targets.filter { !$0.isMailbox }.map { ConnectionID(rawValue: $0.rawValue) }
  }

  /// There was no room for it: gives back the places in mailboxes.
  func giveBack() {
    for target in targets where target.isMailbox {
      let id = MailboxID(rawValue: target.rawValue)
      guard let gate = MailboxGates.place(id)?.gate, gate.load().isBounded else { continue }
      gate.giveBack(generation: id.generation, credits: 1)
    }
  }
}

extension EventLoop {
  /// What this turn has no time for is the next one's first job.
  func deliver(_ parcel: Parcel) {
    if isOverdue { parcel.leaveOutConnections(on: self) }
    if !parcel.deliver(on: self) { unsafe hot.pointee.parcel = parcel }
  }

  /// Any thread: hands a parcel over to the loop of that number, behind whatever the same thread
  /// has sent there. It waits in the loop's backlog if the inbox is full. If that is, too, it goes
  /// to its mailboxes alone, and is answered `busy` if it has none.
  static func post(_ parcel: Parcel, to number: Int) -> SendResult {
    let result: SendResult? = withExistingLoop(number) { loop in
      // A loop that ends refuses posts: a broadcast that still came would follow a gap.
      if loop.stopRequested.load(ordering: .acquiring) { return .closed }
      loop.departed.remove(from: &parcel.targets)
      if parcel.targets.isEmpty { return .closed }
      parcel.postedCount = parcel.targets.count
      let word: UInt = parcel.word | Tag.parcel
      let sender: EventLoop? = current
      if sender?.gather(word, for: number) ?? loop.pushForeign(word) { return .accepted }
      if !parcel.charge(to: loop.backlog, atMs: loop.nowMs) {
        guard parcel.targets.contains(where: \.isMailbox) else {
          _ = Parcel.take(word)
          return .busy
        }
        let connections: [ConnectionID] = parcel.connections
        if !connections.isEmpty { loop.missed(connections) }
        parcel.targets.removeAll { !$0.isMailbox }
        parcel.postedCount = parcel.targets.count
      }
      if sender?.keep(word, for: loop) != true { loop.spill(word) }
      return .accepted
    }
    return result ?? .closed
  }

  /// Any thread: takes a place in a mailbox of this process, to be filled by a parcel.
  static func reservePlace(_ id: MailboxID) -> SendResult {
    guard id.generation & 1 != 0, let place = MailboxGates.place(id) else { return .closed }
    let word = place.gate.load()
    guard word.isOpen(id.generation) else { return .closed }
    guard word.isBounded else { return .accepted }
    switch place.gate.reserve(generation: id.generation, wanted: 1) {
    case .closed: return .closed
    case .full:
      id.countRefusals()
      return .full
    case .credits: return .accepted
    }
  }

  /// On this loop, to a mailbox in which a place is taken. Answers 1, or 0 when it has closed.
  func deliverReserved(_ shared: MessageBlock, to id: MailboxID, _ priority: UInt8) -> Int {
    let isOpen = unsafe findMailbox(id) != nil
    let block = Self.address(shared, to: id, priority)
    unsafe block.header.pointee.arrived = UInt32(truncatingIfNeeded: hot.pointee.tick)
    deliver(block)
    return isOpen ? 1 : 0
  }
}
