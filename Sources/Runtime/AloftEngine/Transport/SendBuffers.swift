import AloftAtomics
import AloftQueue
import Synchronization

/// The items that one loop has gathered for each of its siblings, and their way into its inbox.
///
/// The loop's own items normally take its ring in that inbox. A task may continue on another thread
/// at any suspension. So its items and its own move to the sibling enter the shared queue at once,
/// and the loop's other items follow them there.
struct SendBuffers {
  typealias Buffer = UnsafeMutablePointer<SendBuffer>

  @safe
  struct Storage: ~Copyable {
    fileprivate let table: SendBufferTable = .init()
    /// The loop numbers of the buffers that are to be flushed.
    fileprivate let pending: UnsafeMutablePointer<UInt8> = .allocate(
      capacity: ConnectionID.loopsMax)
    fileprivate var pendingCount: Int = 0
    /// The number of polls since a ring last took an item.
    fileprivate var idlePolls: Int = 0

    deinit { unsafe pending.deallocate() }
  }

  /// This many polls take as long as a sleep and a wake-up.
  private static var idlePollsMax: Int { 64 }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.sendBufferStorage }
    nonmutating _modify { yield &loop.sendBufferStorage }
  }

  func add(for sibling: EventLoop) { storage.table.add(sibling) }
  func removeAll() { storage.table.removeAll() }

  /// The buffer for the loop with this number, or nil if that loop is no sibling.
  @inline(__always) func find(_ number: Int) -> Buffer? { unsafe storage.table.find(number) }

  // MARK: Senders that a drain has to wait for

  /// Must precede each check of a gate on the buffer's loop: see `SenderSetCore`.
  @inline(__always)
  func register(_ buffer: Buffer) {
    if unsafe !buffer.pointee.isRegistered { unsafe setRegistered(buffer, true) }
  }

  /// Called when this loop answers a sibling's fence, which covers all earlier messages.
  func unregister(from sibling: EventLoop) {
    if let buffer = unsafe find(sibling.number) { unsafe setRegistered(buffer, false) }
  }

  @inline(never)
  private func setRegistered(_ buffer: Buffer, _ isRegistered: Bool) {
    unsafe buffer.pointee.isRegistered = isRegistered
    let senders = unsafe buffer.pointee.target._withUnsafeGuaranteedRef {
      $0.transport.rings.senders
    }
    if isRegistered { senders.insert(loop.position) } else { senders.remove(loop.position) }
  }

  // MARK: Gathering

  /// Adds a copy of a small message.
  @inline(__always)
  func pack(_ bytes: UnsafeRawBufferPointer, _ entry: MessagePacket.Entry, _ buffer: Buffer) {
    if unsafe !buffer.pointee.pack(bytes, entry) {
      unsafe buffer.pointee.beginPacket(bytes, entry, loop.messages)
    }
    unsafe didAppend(buffer)
  }

  /// Adds an item, however many already wait.
  @inline(__always)
  func append(_ item: UInt, _ buffer: Buffer) {
    unsafe buffer.pointee.append(item)
    unsafe didAppend(buffer)
  }

  /// Adds an item unless `SendBuffer.messagesMax` wait, in the buffer or in the sibling's overflow.
  func tryAppend(_ item: UInt, _ buffer: Buffer) -> Bool {
    let isFull: Bool =
      unsafe buffer.pointee.isFull
      || buffer.pointee.target._withUnsafeGuaranteedRef {
        unsafe usesSharedQueue(buffer, $0)
          && $0.transport.overflow.siblingCount >= SendBuffer.messagesMax
      }
    if !isFull { unsafe append(item, buffer) }
    return !isFull
  }

  @inline(__always)
  private func didAppend(_ buffer: Buffer) {
    if unsafe buffer.pointee.gathered >= SendBuffer.gatherMax || loop.scheduler.isRunningTask {
      unsafe flush(buffer)
    } else if unsafe !buffer.pointee.isPending {
      unsafe markPending(buffer)
    }
  }

  private func markPending(_ buffer: Buffer) {
    unsafe buffer.pointee.isPending = true
    let number: Int = unsafe buffer.pointee.target._withUnsafeGuaranteedRef { $0.number }
    unsafe (storage.pending + storage.pendingCount).initialize(to: UInt8(number))
    storage.pendingCount += 1
  }

  /// Sends a job at once, but behind the gathered messages. Unless it `isBounded`, a job for which
  /// the ring has no capacity waits in the buffer. The caller wakes the sibling.
  func send(_ item: UInt, to sibling: EventLoop, isBounded: Bool) -> PushResult {
    let buffer: Buffer? = unsafe find(sibling.number)
    let hasEnded: Bool = loop.ended.load(ordering: .relaxed)
    if !hasEnded, let buffer = unsafe buffer, unsafe buffer.pointee.count > 0 {
      unsafe flush(buffer)
      if unsafe buffer.pointee.count > 0 {
        unsafe append(item, buffer)
        return .accepted
      }
    }
    // Once either loop has ended, the items that didn't fit the ring are in the overflow.
    if hasEnded || sibling.ended.load(ordering: .relaxed) {
      return unsafe sibling.transport.overflow.isEmpty ? push(item, buffer, to: sibling) : .full
    }
    let result: PushResult = unsafe push(item, buffer, to: sibling)
    guard result == .full, !isBounded, let buffer = unsafe buffer else { return result }
    unsafe append(item, buffer)
    return .accepted
  }

  // MARK: Flushing

  /// Whether any buffer holds items. After `flush`, those are the items that a ring had rejected.
  @inline(__always) var hasPending: Bool { storage.pendingCount > 0 }

  @inline(__always) func flush() { if hasPending { flushPending() } }

  @inline(never)
  private func flushPending() {
    var (left, hasAnyEnded): (Int, Bool) = (0, false)
    // A buffer that stays pending is listed again at an index that was already read.
    for index in 0..<exchange(&storage.pendingCount, with: 0) {
      guard let buffer = unsafe find(Int(storage.pending[index])) else { continue }
      unsafe buffer.pointee.isPending = false
      if unsafe buffer.pointee.count > 0 && handOver(buffer) { hasAnyEnded = true }
      left += unsafe buffer.pointee.count
    }
    loop.mailStatistics.spilled.store(UInt64(left), ordering: .relaxed)
    if hasAnyEnded { serveEndedSiblings() }
  }

  /// Hands over as many items as the sibling takes. The rest stay, in order.
  @inline(never)
  func flush(_ buffer: Buffer) {
    if unsafe buffer.pointee.count > 0 && handOver(buffer) { serveEndedSiblings() }
  }

  /// At the loop's end, moves the items that don't fit the rings to the siblings' overflows.
  func spillAll() {
    for sibling in loop.siblings where sibling !== loop {
      guard let buffer = unsafe find(sibling.number), unsafe buffer.pointee.count > 0
      else { continue }
      _ = unsafe handOver(buffer)
      unsafe buffer.pointee.moveToOverflow()
      sibling.driver.wake()
    }
    serveEndedSiblings()
  }

  /// Returns true if the sibling has ended. It has then got all items, and the caller serves them.
  private func handOver(_ buffer: Buffer) -> Bool {
    unsafe buffer.pointee.gathered = 0
    let hasEnded: Bool = unsafe buffer.pointee.target._withUnsafeGuaranteedRef { sibling in
      if sibling.ended.load(ordering: .relaxed) { return true }
      let result: BulkPushResult = unsafe pushAll(buffer, to: sibling)
      if result.accepted > 0 {
        unsafe buffer.pointee.removeFirst(result.accepted)
        storage.idlePolls = 0
      }
      if result.mustWake { sibling.driver.wake() }
      return sibling.ended.load(ordering: .sequentiallyConsistent)
    }
    // This thread can't wait for capacity, because it may itself be serving the ended sibling.
    if hasEnded { unsafe buffer.pointee.moveToOverflow() }
    if unsafe buffer.pointee.count > 0 && !buffer.pointee.isPending { unsafe markPending(buffer) }
    return hasEnded
  }

  /// Late work may send, so no buffer may be in the middle of a change.
  @inline(never)
  private func serveEndedSiblings() {
    for sibling in loop.siblings where sibling !== loop {
      if sibling.ended.load(ordering: .sequentiallyConsistent) { sibling.lateWork.serve() }
    }
  }

  // MARK: Choosing the way

  /// Whether a task is sending, or an item would otherwise overtake those in the overflow.
  @inline(__always)
  private func usesSharedQueue(_ buffer: Buffer, _ sibling: EventLoop) -> Bool {
    if loop.scheduler.isRunningTask { return true }
    guard unsafe buffer.pointee.hasSpilled else { return false }
    unsafe buffer.pointee.hasSpilled = !sibling.transport.overflow.isEmpty
    return unsafe buffer.pointee.hasSpilled
  }

  /// Until this loop's ring is empty, only the overflow comes behind its earlier items.
  private func hasLeftOwnRing(_ buffer: Buffer, _ sibling: EventLoop) -> Bool {
    unsafe buffer.pointee.sharedMark != nil
      || sibling.transport.rings.isDrained(fromLoop: loop.position)
  }

  /// How many of `count` items may enter the shared ring, or nil if they take this loop's own ring.
  /// Half of the shared ring stays free for other threads. If they have filled it, the loop returns
  /// to its own ring as soon as its items have left the shared one, so it can't starve.
  private func sharedCapacity(for count: Int, _ buffer: Buffer, _ sibling: EventLoop) -> Int? {
    guard let mark: UInt = unsafe buffer.pointee.sharedMark else { return nil }
    let capacity: Int = sibling.transport.rings.foreignRoom(for: count)
    if capacity > 0 || !sibling.transport.rings.hasTakenForeign(upTo: mark) { return capacity }
    unsafe buffer.pointee.sharedMark = nil
    return nil
  }

  /// Pushes one item for a sibling whose buffer is empty.
  private func push(_ item: UInt, _ buffer: Buffer?, to sibling: EventLoop) -> PushResult {
    if let buffer = unsafe buffer, unsafe usesSharedQueue(buffer, sibling) {
      let result: PushResult =
        unsafe hasLeftOwnRing(buffer, sibling)
        ? sibling.transport.pushShared(item) : sibling.transport.pushBehindRings(item)
      if result != .full { unsafe markSharedQueue(buffer, sibling) }
      return result
    }
    guard let buffer = unsafe buffer, unsafe sharedCapacity(for: 1, buffer, sibling) != nil
    else { return sibling.transport.rings.push(item, fromLoop: loop.position) }
    let result: PushResult = sibling.transport.rings.pushForeign(item)
    if result != .full { unsafe buffer.pointee.sharedMark = sibling.transport.rings.foreignMark }
    return result
  }

  private func pushAll(_ buffer: Buffer, to sibling: EventLoop) -> BulkPushResult {
    let items: UnsafeBufferPointer<UInt> = unsafe buffer.pointee.seal()
    if unsafe usesSharedQueue(buffer, sibling) { return unsafe pushShared(items, buffer, sibling) }
    guard let capacity: Int = unsafe sharedCapacity(for: items.count, buffer, sibling)
    else { return unsafe sibling.transport.rings.push(contentsOf: items, fromLoop: loop.position) }
    let first = unsafe UnsafeBufferPointer(rebasing: items.prefix(capacity))
    let result: BulkPushResult = unsafe sibling.transport.rings.pushForeign(contentsOf: first)
    if result.accepted > 0 {
      unsafe buffer.pointee.sharedMark = sibling.transport.rings.foreignMark
    }
    return result
  }

  /// Adds all items to the shared queue, and leaves half of its ring free for other threads.
  @inline(never)
  private func pushShared(
    _ items: UnsafeBufferPointer<UInt>, _ buffer: Buffer, _ sibling: EventLoop
  )
    -> BulkPushResult
  {
    var ring = BulkPushResult(accepted: 0, mustWake: false)
    if sibling.transport.overflow.isEmpty, unsafe hasLeftOwnRing(buffer, sibling) {
      let capacity: Int = sibling.transport.rings.foreignRoom(for: items.count)
      let first = unsafe UnsafeBufferPointer(rebasing: items.prefix(capacity))
      ring = unsafe sibling.transport.rings.pushForeign(contentsOf: first)
    }
    for index in ring.accepted..<items.count {
      sibling.transport.overflow.push(unsafe items[index], isOfSibling: true)
    }
    unsafe markSharedQueue(buffer, sibling)
    let mustWake: Bool =
      ring.mustWake || ring.accepted < items.count && sibling.transport.rings.mustWake()
    return BulkPushResult(accepted: items.count, mustWake: mustWake)
  }

  private func markSharedQueue(_ buffer: Buffer, _ sibling: EventLoop) {
    unsafe buffer.pointee.sharedMark = sibling.transport.rings.foreignMark
    unsafe buffer.pointee.hasSpilled = !sibling.transport.overflow.isEmpty
  }

  // MARK: Full rings

  /// Whether the loop should retry at once instead of sleeping. A running sibling frees capacity
  /// within microseconds. If it has lost its core, further polling would only delay it.
  func pollsForCapacity() -> Bool {
    storage.idlePolls += 1
    return storage.idlePolls <= Self.idlePollsMax
  }

  /// Asks the siblings with full rings to wake this loop. Returns false if one has capacity now.
  func askForCapacity() -> Bool {
    for index in 0..<storage.pendingCount {
      unsafe find(Int(storage.pending[index]))?.pointee.target._withUnsafeGuaranteedRef {
        $0.transport.askForCapacity()
      }
    }
    flush()
    return storage.idlePolls > 0
  }
}
