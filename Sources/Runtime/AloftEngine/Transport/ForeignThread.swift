import AloftAtomics
import AloftSystem
import Synchronization

/// A thread that sends to loops it holds no reference to. While it does, it says so in a record of
/// its own, and a loop that is about to go waits for those who are with it.
///
/// Dekker's pattern: the sender stores its mark, then loads the loop's address; the loop clears its
/// address, then loads the marks. All four are sequentially consistent, so one of the two sees the
/// other. The mark is on a line of the thread's own, so nobody else's sends are slowed by it.
@safe
final class ForeignThread: @unchecked Sendable {
  // @unchecked: `next` is written once, before the record is published; the rest is atomic.
  /// The bits of `loopMask` hold one more than the number of the loop that the thread is about to
  /// use, or 0. The higher bits count the visits that have ended.
  private let visiting = Atomic<Int>(0)
  private static var loopMask: Int { 0x1FF }
  private let isTaken = Atomic<Bool>(true)
  private let padding: (UInt64, UInt64, UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0, 0, 0)
  private var next: Unmanaged<ForeignThread>?
  /// The address of its `ThreadLane.Seat`s, or 0. A later thread takes them over with their lanes.
  private let seats = Atomic<UInt>(0)

  private init() {}

  /// Records are never freed, but used again by later threads.
  private static let all = Atomic<UInt>(0)

  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    let status = unsafe pthread_key_create(&key) { record in
      guard let record = unsafe record else { return }
      ThreadLocal.laneSeats = 0
      unsafe Unmanaged<ForeignThread>.fromOpaque(record)._withUnsafeGuaranteedRef {
        $0.isTaken.store(false, ordering: .releasing)
      }
    }
    precondition(status == 0, "no thread-specific key left")
    return key
  }()

  /// The calling thread's record.
  private static var current: Unmanaged<ForeignThread> {
    if let record = unsafe pthread_getspecific(key) {
      return unsafe Unmanaged.fromOpaque(record)
    }
    return unsafe enroll()
  }

  @inline(never)
  private static func enroll() -> Unmanaged<ForeignThread> {
    let record = unsafe reuse() ?? add()
    unsafe pthread_setspecific(key, record.toOpaque())
    return unsafe record
  }

  private static func reuse() -> Unmanaged<ForeignThread>? {
    var at = all.load(ordering: .acquiring)
    while let pointer = unsafe UnsafeRawPointer(bitPattern: at) {
      let record = unsafe Unmanaged<ForeignThread>.fromOpaque(pointer)
      let (won, next) = unsafe record._withUnsafeGuaranteedRef { record in
        let (won, _) = record.isTaken.compareExchange(
          expected: false, desired: true, ordering: .acquiringAndReleasing)
        return unsafe (won, record.next)
      }
      if won { return unsafe record }
      at = unsafe UInt(bitPattern: next?.toOpaque())
    }
    return nil
  }

  private static func add() -> Unmanaged<ForeignThread> {
    let record = ForeignThread()
    let kept = unsafe Unmanaged.passRetained(record)
    let address = unsafe UInt(bitPattern: kept.toOpaque())
    var first = all.load(ordering: .acquiring)
    while true {
      unsafe record.next = unsafe UnsafeRawPointer(bitPattern: first).map {
        unsafe Unmanaged.fromOpaque($0)
      }
      let (done, seen) = all.compareExchange(
        expected: first, desired: address, ordering: .acquiringAndReleasing)
      if done { return unsafe kept }
      first = seen
    }
  }

  /// The address of the calling thread's seat at a loop; 0 without memory.
  @inline(never)
  static func seatAddress(atLoop number: Int) -> UInt {
    let bytes: Int = ThreadLane.Seat.words * MemoryLayout<UInt>.stride
    let seats: UInt = unsafe current._withUnsafeGuaranteedRef { record in
      if record.seats.load(ordering: .relaxed) == 0 {
        let fresh = unsafe UInt(bitPattern: calloc(ConnectionID.loopsMax, bytes))
        record.seats.store(fresh, ordering: .relaxed)
      }
      return record.seats.load(ordering: .relaxed)
    }
    ThreadLocal.laneSeats = seats
    return seats == 0 ? 0 : seats + UInt(number * bytes)
  }

  /// Calls `body` with the loop of that number, which stays until it returns; nil without one.
  @inline(__always)
  static func withLoop<Value>(_ number: Int, _ body: (EventLoop) -> Value) -> Value? {
    let record = unsafe current
    return unsafe record._withUnsafeGuaranteedRef { record in
      // Work that a loop left behind may run within a visit, and begin one of its own.
      let before = record.visiting.load(ordering: .relaxed)
      record.visiting.store(before & ~loopMask | (number &+ 1), ordering: .sequentiallyConsistent)
      let after: Int = before & loopMask == 0 ? before &+ loopMask &+ 1 : before
      defer { record.visiting.store(after, ordering: .releasing) }
      let address = unsafe LoopTable.entries[number].receiver
        .load(ordering: .sequentiallyConsistent)
      guard let pointer = unsafe UnsafeRawPointer(bitPattern: address) else { return nil }
      return unsafe Unmanaged<EventLoop>.fromOpaque(pointer)._withUnsafeGuaranteedRef(body)
    }
  }

  /// The visits that threads are paying to a loop at one moment. Later visits don't count, so busy
  /// senders can't keep these from ending.
  struct Visits {
    private var marks: [(thread: ForeignThread, mark: Int)] = []

    /// Finds every thread that may have seen what was true before this call.
    init(to number: Int) {
      atomicMemoryFence(ordering: .sequentiallyConsistent)
      let first = unsafe UnsafeRawPointer(bitPattern: all.load(ordering: .sequentiallyConsistent))
      var next: Unmanaged<ForeignThread>? = unsafe first.map { unsafe .fromOpaque($0) }
      while let thread: ForeignThread = unsafe next?.takeUnretainedValue() {
        let mark: Int = thread.visiting.load(ordering: .sequentiallyConsistent)
        if mark & loopMask == number + 1 { marks.append((thread, mark)) }
        unsafe next = thread.next
      }
    }

    var haveEnded: Bool {
      marks.allSatisfy { $0.thread.visiting.load(ordering: .acquiring) != $0.mark }
    }

    func waitForEnd() { while !haveEnded { sched_yield() } }
  }
}
