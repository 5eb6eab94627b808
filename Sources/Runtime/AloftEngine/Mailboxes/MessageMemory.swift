import AloftAtomics
package import AloftQueue
import AloftSystem

/// Whose memory a thread's messages are of: each loop has a pool, and each other thread that makes
/// messages gets one, which ends with the thread.
package enum MessageMemory {
  /// How often a loop gives back what it does not need, in ticks.
  static let trimPeriod: UInt64 = 1_000
  /// The number of pieces of receive memory that messages may hold of one loop at a time: 16 MiB
  /// with the 256 KiB of the libuv driver.
  static let arenasMax = 64
  /// A foreign thread's pool has nobody who trims it: it is replaced at this size.
  private static let foreignBytesMax = 4 << 20

  /// Ends a foreign thread's pool with the thread.
  private static let ownKey: pthread_key_t = {
    var key = pthread_key_t()
    let status = unsafe pthread_key_create(&key) { pool in
      ThreadLocal.messagePool = 0
      if let pool = unsafe pool { MessagePool(address: UInt(bitPattern: pool)).end() }
    }
    precondition(status == 0, "no thread-specific key left")
    return key
  }()

  /// The system's pages, so that what is freed is the system's at once.
  private static let source = unsafe MessageMemorySource(
    allocate: { bytes in unsafe MessageMemory.map(bytes) },
    free: { pages, bytes in unsafe munmap(pages, bytes) })
  /// For a pool that nobody trims.
  private static let foreignSource = unsafe MessageMemorySource(
    allocate: { bytes in unsafe SlabCache.of(slabBytes: bytes).take() ?? MessageMemory.map(bytes) },
    free: { pages, bytes in unsafe munmap(pages, bytes) })
  /// For such a pool once it is replaced, because its successor is going to need as much.
  private static let outgrownSource = unsafe MessageMemorySource(
    allocate: { _ in nil },
    free: { pages, bytes in unsafe SlabCache.of(slabBytes: bytes).keep(pages) })

  private static func map(_ bytes: Int) -> UnsafeMutableRawPointer? {
    let pages = unsafe mmap(nil, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
    guard let pages = unsafe pages, UInt(bitPattern: pages) != .max else { return nil }
    return unsafe pages
  }

  /// A pool that is no thread's. An allocation may replace it: the block then names its successor.
  static func makeSenderPool() -> MessagePool {
    let pool = MessagePool(source: foreignSource, emptyBytesMax: foreignBytesMax)
    pool.renew(above: foreignBytesMax) { full in
      MessagePool(address: full).end(freeingTo: MessageMemory.outgrownSource)
      return MessageMemory.makeSenderPool().address
    }
    return pool
  }

  static func makeLoopPool(arenaBytes: Int) -> MessagePool {
    MessagePool(source: source, arenaBytes: arenaBytes, arenasMax: arenasMax, keepsSpares: true)
  }

  /// Allocates a message of `count` uninitialized bytes from the calling thread's pool.
  @inline(__always)
  package static func newMessage(count: Int) -> MessageBlock { current.allocate(count: count) }

  /// Allocates a message with a copy of `bytes` from the calling thread's pool.
  @inline(__always)
  package static func newMessage(copying bytes: UnsafeRawBufferPointer) -> MessageBlock {
    unsafe current.allocate(copying: bytes)
  }

  /// The calling thread's pool.
  @inline(__always)
  static var current: MessagePool {
    let found = ThreadLocal.messagePool
    return found != 0 ? MessagePool(address: found) : makeForeignPool()
  }

  @inline(never)
  private static func makeForeignPool() -> MessagePool {
    let pool = MessagePool(source: foreignSource, emptyBytesMax: foreignBytesMax)
    pool.renew(above: foreignBytesMax) { full in
      MessagePool(address: full).end(freeingTo: MessageMemory.outgrownSource)
      return MessageMemory.makeForeignPool().address
    }
    unsafe pthread_setspecific(ownKey, UnsafeRawPointer(bitPattern: pool.address))
    ThreadLocal.messagePool = pool.address
    return pool
  }

  /// Has the calling thread use this pool, whose owner it is from here on; answers the one before.
  static func enter(_ pool: UInt) -> UInt {
    let before = ThreadLocal.messagePool
    ThreadLocal.messagePool = pool
    return before
  }
}
