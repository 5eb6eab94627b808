import AloftAtomics
import AloftQueue
import AloftSystem
import Synchronization

/// Serves the items that reach a loop after its end, on one thread at a time.
///
/// Messages become dead letters, and jobs are released, which must answer whoever waits for them.
/// Sure jobs and the jobs of Swift concurrency still run.
struct LateWork {
  /// Any thread may use this storage.
  struct Storage: ~Copyable {
    fileprivate let isServing: Atomic<Bool> = .init(false)
    /// The `ThreadLocal.address` of the thread that is in `serve`, or 0.
    fileprivate let thread: Atomic<UInt> = .init(0)
    /// Jobs of Swift concurrency that wait for one of Swift's own threads.
    fileprivate let tasks: OverflowStack = .init()
  }

  /// The most items that a thread serves for others. Tasks may wake each other for ever.
  private static var itemsMax: Int { 65_536 }

  let loop: EventLoop
  @inline(__always) private var storage: Storage { _read { yield loop.lateWorkStorage } }

  var isServedByCurrentThread: Bool {
    storage.thread.load(ordering: .relaxed) == ThreadLocal.address
  }

  /// Marks the loop as ended. Its own thread serves all that was sent before, so the runtime's end
  /// waits for no other thread.
  func begin() {
    _ = storage.isServing.exchange(true, ordering: .sequentiallyConsistent)
    loop.ended.store(true, ordering: .sequentiallyConsistent)
    loop.sendBuffers.spillAll()
    loop.scheduler.removeAll(serve)
    let spilled: UInt = loop.transport.overflow.take()
    let mark: UInt = loop.transport.rings.foreignMark
    // Each ring has its share of a drain, so each has been emptied once after this many items.
    var left: Int = loop.siblings.count * loop.options.laneCapacity * 2
    while !loop.transport.rings.isEmpty,
      left > 0 || !loop.transport.rings.hasTakenForeign(upTo: mark)
    {
      let count: Int = serveBatch(serve)
      // A sender was preempted between claiming a slot and filling it.
      if count == 0 { usleep(50) }
      left -= count
    }
    loop.transport.overflow.handOut(spilled, serve)
    _ = storage.isServing.exchange(false, ordering: .sequentiallyConsistent)
    serve(runsTasks: true)
  }

  /// Called by a thread that has sent an item, and then finds that the loop has ended. If another
  /// thread is serving, that one also serves the new item.
  ///
  /// Without `runsTasks`, tasks are left to one of Swift's threads. The sender may be cancelling a
  /// task, and Swift aborts if that task continues under the cancellation's lock.
  func serve(runsTasks: Bool = false) {
    // An item may hold the last reference to the loop.
    let reference: Unmanaged<EventLoop> = unsafe .passRetained(loop)
    defer { unsafe reference.release() }
    func serveOrDefer(_ item: UInt) {
      let isTask: Bool =
        item & ItemTag.mask == ItemTag.task || item & ItemTag.mask == ItemTag.executor
      if isTask, !runsTasks { storage.tasks.push(item) } else { serve(item) }
    }
    var left: Int = Self.itemsMax
    repeat {
      guard !storage.isServing.exchange(true, ordering: .sequentiallyConsistent) else { return }
      storage.thread.store(ThreadLocal.address, ordering: .relaxed)
      if runsTasks { storage.tasks.handOut(storage.tasks.take(), serve) }
      let spilled: UInt = loop.transport.overflow.take()
      let mark: UInt = loop.transport.rings.foreignMark
      while left > 0 || spilled != 0 {
        let count: Int = serveBatch(serveOrDefer)
        if count == 0, loop.transport.rings.hasTakenForeign(upTo: mark) { break }
        if count == 0 { usleep(50) }
        left -= count
      }
      loop.transport.overflow.handOut(spilled, serveOrDefer)
      storage.thread.store(0, ordering: .relaxed)
      _ = storage.isServing.exchange(false, ordering: .sequentiallyConsistent)
      if left <= 0 { return serveElsewhere() }
      left -= 1
    } while !loop.transport.isEmpty
    if !storage.tasks.isEmpty { serveElsewhere() }
  }

  private func serveElsewhere() { Task.detached { serve(runsTasks: true) } }

  private func serveBatch(_ body: (UInt) -> Void) -> Int {
    unsafe withUnsafeTemporaryAllocation(of: UInt.self, capacity: 64) { items in
      let count = unsafe loop.inboxReader.take(into: items) { MessageBlock.allocate(count: $0) }
      for index in 0..<count { unsafe body(items[index]) }
      return count
    }
  }

  private func serve(_ item: UInt) {
    switch item & ItemTag.mask {
    case ItemTag.job: _ = JobBox.take(item)
    case ItemTag.sureJob: JobBox.take(item).body()
    case ItemTag.executor, ItemTag.task: loop.scheduler.runTaskJob(item)
    case ItemTag.message: loop.deadLetters.add(MessageBlock(address: item & ~ItemTag.mask))
    case ItemTag.packet:
      let packet = MessagePacket(word: item)
      loop.mailStatistics.deadLetters.add(UInt64(packet.messageCount))
      MessageBlock.release(packet.block)
    case ItemTag.parcel: Parcel.take(item).drop(on: loop)
    default: loop.driver.discard(descriptor: Acceptor.descriptor(in: item))
    }
  }
}
