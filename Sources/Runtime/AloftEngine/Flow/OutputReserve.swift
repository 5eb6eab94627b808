import AloftQueue
import AloftSystem

/// Messages that wait behind the full queues of one loop's connections, because their senders were
/// told of room. The members of a group share them. Used on the loop's thread only.
///
/// While messages wait here, the connection's queue is kept above its limit. So every other write
/// is refused, and none overtakes them, without a check on the path of ordinary writes.
final class OutputReserve {
  private typealias Item = (block: MessageBlock, charge: MessageBudget.Charge)

  /// What the program has asked for behind the last message.
  enum Ending {
    case finishWriting, close
  }

  /// The messages of one connection; never none.
  private final class Backlog {
    /// A queue of two stacks: the oldest is the last of `front`, the newest the last of `back`.
    var front: [Item] = []
    var back: [Item] = []
    var bytes: Int = 0
    /// What is left of the promise that was taken last.
    var promisedBytes: Int = 0
    /// Only senders that wait for this very connection go at the pace of a peer that pauses.
    var needsReader: Bool = false
    var ending: Ending?

    deinit { while let item: Item = popFirst() { MessageBlock.release(item.block) } }

    var isEmpty: Bool { front.isEmpty && back.isEmpty }

    func popFirst() -> Item? {
      if front.isEmpty {
        front = back.reversed()
        back = []
      }
      bytes -= front.last?.block.byteCount ?? 0
      return front.popLast()
    }
  }

  /// A peer that has taken nothing for this long doesn't count as reading.
  private static let silenceMsMax: UInt32 = 1_000
  private static let checkIntervalMs: UInt32 = 100

  private unowned let loop: EventLoop
  private var backlogs: [ConnectionID: Backlog] = [:]
  /// Promises that weren't needed add up, so they alone would be no bound for many connections.
  private let promised = MessageBudget(bytesMax: 512 << 20)
  /// For senders whose promises have faded, or that were promised room before a member joined.
  private let unpromised = MessageBudget(bytesMax: 64 << 20)
  private var timer: TimerID?

  init(_ loop: EventLoop) { self.loop = loop }

  /// Each promise is for half a queue, or for one message of any size. With none, this only notes
  /// that the connection has senders that wait.
  func promise(_ count: Int, to id: ConnectionID) {
    guard loop.connections.isAlive(id) else { return }
    unsafe loop.connections.find(id)?.pointee.promises.add(count, atMs: loop.tick)
  }

  /// What waits here beside the connection's queue.
  func bytes(of id: ConnectionID) -> Int { backlogs[id]?.bytes ?? 0 }

  /// For a connection with queued output.
  func isReading(_ id: ConnectionID) -> Bool {
    guard let state = unsafe loop.connections.find(id) else { return false }
    let tick = loop.tickBits
    if unsafe tick &- state.pointee.progress < Self.silenceMsMax { return true }
    // The system takes more only when megabytes are free, though the peer reads all the time.
    return (loop.driver.sinceTaken(by: id.slot) ?? UInt32.max) < Self.silenceMsMax
  }

  /// Takes a reference to a message for which the connection's queue had no room. False if the
  /// connection has to miss it.
  func keep(_ block: MessageBlock, for id: ConnectionID, isBroadcast: Bool) -> Bool {
    guard let state = unsafe loop.connections.find(id), unsafe state.pointee.promises.isPaced,
      let settings: ConnectionSettings = loop.connections.settings(of: id)
    else { return false }
    if block.byteCount == 0 { return true }
    let backlog: Backlog = backlogs[id] ?? Backlog()
    let share: Int = max(Int(settings.queuedMax) / 2, 1)
    let size: Int = min(block.byteCount, share)
    let promises: UInt32 = unsafe state.pointee.promises.count(atMs: loop.tick)
    if backlog.promisedBytes < size, promises > 0 {
      promise(-1, to: id)
      backlog.promisedBytes += share
    }
    let isPromised: Bool = backlog.promisedBytes >= size
    if unsafe isBroadcast || !isPromised || !state.pointee.promises.isAwaitedAlone {
      guard isReading(id) else { return false }
      backlog.needsReader = true
    }
    guard let charge = (isPromised ? promised : unpromised).charge(block) else { return false }
    if isPromised { backlog.promisedBytes -= size }
    MessageBlock.retain(block)
    backlog.back.append((block, charge))
    backlog.bytes += block.byteCount
    if backlogs[id] == nil { add(backlog, for: id) }
    refill(id)
    return true
  }

  /// Moves messages to the queue until that is above its limit. Returns whether the connection has
  /// failed, or has come to its `Ending`.
  @discardableResult
  func refill(_ id: ConnectionID) -> Bool {
    guard let backlog: Backlog = backlogs[id], loop.connections.isAlive(id),
      let state = unsafe loop.connections.find(id),
      let limit: UInt32 = loop.connections.settings(of: id)?.queuedMax
    else { return false }
    // Only an open connection encrypts, and only that can begin to close.
    if backlog.ending == .close { unsafe state.pointee.phase = .open }
    while unsafe state.pointee.queued <= limit, loop.connections.isOpen(id), !backlog.isEmpty {
      while loop.writer.queuedBytes(id) <= limit, loop.connections.isOpen(id),
        let item: Item = backlog.popFirst()
      {
        unsafe write(item.block, id.slot, state)
      }
      loop.output.submit()
    }
    guard loop.connections.isOpen(id) else { return true }
    guard backlog.isEmpty else {
      if backlog.ending == .close { unsafe state.pointee.phase = .closing }
      return false
    }
    remove(id)
    guard let ending: Ending = backlog.ending else { return false }
    unsafe loop.reader.endPauseByOutput(id.slot, state)
    if ending == .close { loop.connections.close(id) } else { loop.writer.finishWriting(id) }
    return true
  }

  /// Puts an ending behind the connection's messages. False if it has none.
  func postpone(_ ending: Ending, of id: ConnectionID) -> Bool {
    guard let backlog: Backlog = backlogs[id] else { return false }
    backlog.ending = ending
    return true
  }

  func remove(_ id: ConnectionID) {
    backlogs[id] = nil
    guard backlogs.isEmpty else { return }
    backlogs = [:]
    loop.hasReservedOutput = false
    if let timer: TimerID = timer.take() { loop.timers.cancel(timer) }
  }

  private func add(_ backlog: Backlog, for id: ConnectionID) {
    backlogs[id] = backlog
    loop.hasReservedOutput = true
    guard timer == nil else { return }
    let interval: UInt32 = Self.checkIntervalMs
    timer = loop.timers.start(afterMilliseconds: UInt64(interval), period: interval) {
      [unowned self] in resetSilent()
    }
  }

  /// One that is ending gets nothing more, and has the stall time-out or the shutdown's limit.
  private func resetSilent() {
    guard !loop.isShuttingDown else { return }
    let silent: [ConnectionID] = backlogs.compactMap { id, backlog in
      backlog.needsReader && backlog.ending == nil && !isReading(id) ? id : nil
    }
    for id in silent.sorted(by: { $0.slot < $1.slot }) {
      loop.rejectedWrites.reset(id, errno: ENOBUFS)
    }
  }

  private func write(
    _ block: MessageBlock, _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>
  ) {
    guard unsafe state.pointee.flags.contains(.secured)
    else { return unsafe loop.output.add(slot, state, block) }
    unsafe loop.records.add(slot, state, block.payload)
    MessageBlock.release(block)
  }
}
