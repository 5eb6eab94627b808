import AloftAtomics
import AloftQueue
import AloftSystem

/// Takes the items from a loop's inbox, in the order that `Transport` guarantees, and passes them
/// to the scheduler or to their mailboxes.
struct InboxReader {
  struct Storage {
    /// The last items included packets of messages.
    fileprivate var getsPackets: Bool = false
  }

  /// The jobs and messages that are taken before their mailboxes are served.
  private static var itemsPerRound: Int { 1_024 }
  /// The items that are taken at a time. A temporary buffer above 1,024 bytes would be allocated.
  private static var batchMax: Int { 128 }
  /// This many packets hold the messages of a whole round.
  private static var packetsMax: Int { 16 }
  private static var overflowTakesMax: Int { 8 }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.inboxReaderStorage }
    nonmutating _modify { yield &loop.inboxReaderStorage }
  }

  /// Takes one round's items, and returns the number of jobs and messages among them.
  @inline(__always)
  func receive() -> Int {
    let received: Int =
      loop.transport.overflow.isEmpty ? drainRings(atMost: Self.itemsPerRound) : drainOverflow()
    guard received > 0 else { return 0 }
    loop.scheduler.noteArrivals()
    loop.transport.announceCapacity()
    return received
  }

  /// Takes the overflow behind the items that the rings hold now. The rings may never be empty.
  @inline(never)
  private func drainOverflow() -> Int {
    // Each ring has its share of a drain, so even the fullest has been emptied once by this limit.
    let fullest: Int = max(loop.options.inboxCapacity, loop.options.laneCapacity)
    let limit: Int = max(loop.siblings.count, 1) * fullest * 2 * MessagePacket.messagesMax
    // A sender that is preempted between claiming a slot and filling it hides the items behind it.
    // The overflow must not overtake those, so it waits for a later round.
    var mark: UInt = loop.transport.rings.foreignMark
    var received: Int = drainRings(atMost: limit)
    guard loop.transport.rings.hasTakenForeign(upTo: mark) else { return received }
    // A thread that sends without a pause would keep the overflow from ever being found empty, and
    // so keep all threads out of the ring. The overflow is therefore taken until nothing is added.
    var lists: [UInt] = []
    repeat {
      lists.append(loop.transport.overflow.take())
      mark = loop.transport.rings.foreignMark
      received += drainRings(atMost: limit)
      // Only a claim between the two marks can make the loop wait.
      while !loop.transport.rings.hasTakenForeign(upTo: mark)
        || !loop.threadLanes.isTaken(upTo: mark)
      {
        usleep(50)
        received += drainRings(atMost: limit)
      }
    } while lists.count < Self.overflowTakesMax && !loop.transport.overflow.reopen()
    for list in lists {
      loop.transport.overflow.handOut(list) { item in
        received += 1
        loop.scheduler.receive(item)
      }
    }
    return received
  }

  private func drainRings(atMost limit: Int) -> Int {
    if loop.threadLanes.hasAny { return drainRingsAndLanes(atMost: limit) }
    var inlineCount: Int = 0
    let received: Int = unsafe drain(atMost: limit) { items in
      unsafe take(into: items) {
        inlineCount &+= 1
        return loop.messages.allocate(count: $0)
      }
    }
    loop.threadLanes.noteInlineMessages(inlineCount)
    return received
  }

  /// The siblings and the other threads each get their share.
  @inline(never)
  private func drainRingsAndLanes(atMost limit: Int) -> Int {
    var received: Int = unsafe drain(atMost: limit) {
      unsafe loop.transport.rings.drainSiblings(into: $0)
    }
    // An item of the shared ring may be a packet of many messages.
    var (inlineCount, ringMessages, ringItems): (Int, Int, Int) = (0, 0, 0)
    received += loop.threadLanes.drain(atMost: limit) { most in
      guard ringMessages < limit else { return 0 }
      var count: Int = 0
      ringMessages += unsafe drain(atMost: 0) { items in
        count = unsafe loop.transport.rings.drainForeign(into: .init(rebasing: items.prefix(most)))
        {
          resolve($0, at: $1) {
            inlineCount &+= 1
            return loop.messages.allocate(count: $0)
          }
        }
        return count
      }
      ringItems += count
      return count
    }
    loop.threadLanes.noteInlineMessages(inlineCount)
    return received + ringMessages - ringItems
  }

  /// Accepts the items with which `fill` fills a buffer: once, and then up to the limit.
  @inline(__always)
  private func drain(atMost limit: Int, _ fill: (UnsafeMutableBufferPointer<UInt>) -> Int) -> Int {
    unsafe withUnsafeTemporaryAllocation(of: UInt.self, capacity: Self.batchMax) { items in
      var received: Int = 0
      repeat {
        let most: Int = storage.getsPackets ? Self.packetsMax : Self.batchMax
        let count: Int = unsafe fill(.init(rebasing: items[..<most]))
        let accepted: Int = unsafe accept(items, count)
        if count > 0 { storage.getsPackets = accepted > count }
        received += accepted
        if count < most { break }
      } while received < limit
      return received
    }
  }

  /// Does what `Scheduler.receive` does for each item, and counts the jobs and messages.
  private func accept(_ items: UnsafeMutableBufferPointer<UInt>, _ count: Int) -> Int {
    // Each header is in its sender's cache. Writing to all of them first overlaps the transfers.
    let tick: UInt32 = loop.tickBits
    for index in 0..<count where unsafe items[index] & ItemTag.mask == ItemTag.message {
      unsafe MessageBlock(address: items[index] & ~ItemTag.mask).header.pointee.arrived = tick
    }
    // The mailboxes may be in no cache either.
    for index in 0..<count where unsafe items[index] & ItemTag.mask == ItemTag.message {
      let block = unsafe MessageBlock(address: items[index] & ~ItemTag.mask)
      unsafe loop.mailboxes.table.prefetch(block.header.pointee.target)
      unsafe Prefetch.line(at: block.header.pointee.bytes)
    }
    var total: Int = count
    var isDirect: Bool = !loop.scheduler.isOrdering
    for index in 0..<count {
      let item: UInt = unsafe items[index]
      if item & ItemTag.mask == ItemTag.message, isDirect {
        loop.delivery.deliver(MessageBlock(address: item & ~ItemTag.mask))
        continue
      }
      if item & ItemTag.mask == ItemTag.packet {
        total += MessagePacket(word: item).messageCount - 1
      }
      loop.scheduler.receive(item)
      isDirect = !loop.scheduler.isOrdering
    }
    return total
  }

  /// Fills a buffer from the rings, and returns the count. Inline messages come out as blocks.
  @inline(__always)
  func take(into items: UnsafeMutableBufferPointer<UInt>, allocate: (_ count: Int) -> MessageBlock)
    -> Int
  {
    unsafe loop.transport.rings.drain(into: items) { resolve($0, at: $1, allocate) }
  }

  /// Copies an inline message from its cell into a block. Any other item is returned unchanged.
  @inline(__always)
  private func resolve(_ item: UInt, at index: UInt, _ allocate: (Int) -> MessageBlock) -> UInt {
    guard let message = InlineMessage(word: item) else { return item }
    let cell: UnsafeMutableRawPointer = unsafe loop.transport.cells[index]
    let block: MessageBlock = allocate(message.count)
    unsafe block.header.pointee.bytes.copyShort(from: cell, count: message.count)
    unsafe Prefetch.evictFromOtherCores(1, at: cell)
    unsafe block.header.pointee.target = message.target(onLoop: loop.number)
    unsafe block.header.pointee.priority = message.priority
    return block.word | ItemTag.message
  }
}
