import AloftLog
import AloftSession
import AloftSystem

/// Pages from the kernel.
struct SystemPages: PageSource {
  func map(bytes: Int) -> UnsafeMutableRawBufferPointer {
    let start = unsafe mmap(nil, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
    precondition(unsafe start != MAP_FAILED, "no memory for a read cache: \(bytes) bytes")
    return unsafe UnsafeMutableRawBufferPointer(start: start, count: bytes)
  }

  func unmap(_ memory: UnsafeMutableRawBufferPointer) {
    unsafe munmap(memory.baseAddress, memory.count)
  }

  /// A process that has locked its memory is refused, and keeps it.
  func discard(_ memory: UnsafeMutableRawBufferPointer) {
    unsafe madvise(memory.baseAddress, memory.count, MADV_DONTNEED)
  }
}

/// Returns what a node's sessions have used to the system: the store's free pages, the log's
/// entries that have ended those sessions, and what `malloc` keeps of tables and attachments.
struct MemoryReclaimer {
  /// Less than this isn't worth a snapshot or a thread.
  private static var notableBytes: Int { 4 << 20 }
  private static var attachmentBytes: Int { 256 }
  /// Compaction and a snapshot follow a fall, so the heap is trimmed several times. The pauses
  /// double, because each call locks the arenas in turn, for a time that grows with their holes.
  private static var trimPausesNs: ClosedRange<UInt64> { 1_000_000_000...32_000_000_000 }

  private let store: SessionStore
  /// A simulated node starts no threads.
  private let hasThreads: Bool
  private let isTrimming: Locked<Bool> = .init(false)
  /// Stores that snapshots have replaced.
  private let garbage: Locked<[SessionStore]> = .init([])
  /// The most that was counted since the last request for a snapshot, and since the last fall.
  private var snapshotPeak: Int = 0
  private var heapPeak: Int = 0
  private var workersPeak: Int = 0
  private var trimAt: UInt64 = .max
  private var trimPauseNs: UInt64 = 0
  /// Free pages are left, of which each tick gives some back.
  private(set) var needsEveryTick: Bool = false

  init(_ store: SessionStore, hasThreads: Bool) {
    self.store = store
    self.hasThreads = hasThreads
  }

  /// Frees a store on another thread, if it is large.
  mutating func release(_ former: SessionStore, now: UInt64) {
    guard hasThreads, former.bytes > Self.notableBytes else { return }
    garbage.withLock { $0.append(former) }
    trimSoon(now: now)
  }

  /// The node is being freed, maybe on a loop. Another thread holds a large store for up to a
  /// second, until the node's other parts have let go of it.
  func releaseStore() {
    guard hasThreads, store.bytes > 8 * Self.notableBytes else { return }
    garbage.withLock { $0.append(store) }
    _ = startThread { [garbage] in
      var stores: [SessionStore] = garbage.withLock { exchange(&$0, with: []) }
      guard var last: SessionStore = stores.popLast() else { return }
      for _ in 0..<100 where !isKnownUniquelyReferenced(&last) { usleep(10_000) }
    }
  }

  private mutating func trimSoon(now: UInt64) {
    trimPauseNs = Self.trimPausesNs.lowerBound
    trimAt = min(trimAt, now + trimPauseNs)
  }

  /// A thousand entities' workers take some megabytes.
  mutating func note(workers: Int, now: UInt64) {
    workersPeak = max(workersPeak, workers)
    guard workersPeak > 4 * workers + 1_000 else { return }
    workersPeak = workers
    trimSoon(now: now)
  }

  mutating func tick(attachments: Int, log: @autoclosure () -> (any NodeLog)?, now: UInt64) {
    needsEveryTick = store.discardFreePages(to: SystemPages())
    let bytes: Int = store.totalBytes
    snapshotPeak = max(snapshotPeak, bytes)
    if snapshotPeak > 4 * bytes + Self.notableBytes {
      snapshotPeak = bytes
      log()?.stateHasShrunk()
    }
    let heap: Int = bytes + attachments * Self.attachmentBytes
    heapPeak = max(heapPeak, heap)
    if heapPeak > heap + heap / 4 + Self.notableBytes {
      heapPeak = heap
      trimSoon(now: now)
    }
    guard now >= trimAt, hasThreads, !store.isInheriting, !isTrimming.value else { return }
    trimPauseNs *= 2
    trimAt = Self.trimPausesNs.contains(trimPauseNs) ? now + trimPauseNs : .max
    isTrimming.value = true
    let status: Int32 = startThread { [garbage, isTrimming] in
      garbage.value = []
      Self.trimHeap()
      isTrimming.value = false
    }
    guard status != 0 else { return }
    garbage.value = []
    isTrimming.value = false
  }

  /// Swift's module of libc lacks this function of glibc.
  private static func trimHeap() {
    guard let symbol = unsafe dlsym(nil, "malloc_trim") else { return }
    _ = unsafe unsafeBitCast(symbol, to: (@convention(c) (Int) -> Int32).self)(0)
  }
}
