import AloftAtomics

/// A timer started by the user, named by value: loop, index and generation. A stale one is found
/// out like a stale connection's ID.
package struct TimerID: Hashable, Sendable {
  package let rawValue: UInt64

  package init(rawValue: UInt64) { self.rawValue = rawValue }

  init(loop: Int, index: UInt32, generation: UInt32) {
    rawValue = UInt64(loop) << 56 | UInt64(index) << 32 | UInt64(generation)
  }

  package var loop: Int { Int(rawValue >> 56) }
  var index: UInt32 { UInt32(truncatingIfNeeded: rawValue >> 32 & 0xFF_FFFF) }
  var generation: UInt32 { UInt32(truncatingIfNeeded: rawValue) }
}

/// What a timer calls.
@safe
package enum TimerAction {
  case closure(() -> Void)
  /// A C function and its argument, for which a closure would have to be allocated.
  case function(@convention(c) (UnsafeMutableRawPointer?) -> Void, UnsafeMutableRawPointer?)
  /// The end of a call's time. Unlike a closure, the call is also told if the loop ends first.
  case deadline(PendingCall)

  @inline(__always)
  func call() {
    switch self {
    case .closure(let closure): closure()
    case .function(let function, let context): unsafe function(context)
    case .deadline(let call): call.expire()
    }
  }
}

/// The user's timers of one loop: what to call, and the node in the wheel.
@safe
package struct UserTimers: ~Copyable {
  /// Payloads of the wheel: this bit marks a user's timer, the rest is its index here.
  static let payloadBit: UInt32 = 1 << 31
  /// What an ID has room for.
  static let timersMax = 1 << 24

  /// 32 bytes, in this order, so that each lies within one cache line.
  package struct Entry {
    var action: TimerAction?
    var isRunning = false
    /// It counts towards the application's limit.
    var isUsers = false
    /// Its last delay was 0. Means something only while it is listed in `immediate`.
    var isImmediate = false
    /// Its node in the wheel; of a free entry, the next free one.
    var node: UInt32 = 0
    var generation: UInt32
    /// Milliseconds between firings; 0 for once.
    var period: UInt32 = 0
  }

  /// Index 0 is not used: a `free` of 0 means none. An `insert` may move them.
  private(set) var entries: UnsafeMutablePointer<Entry>
  /// For each entry with a period, the tick at which it is to fire next.
  private(set) var dues: [UInt64] = [0]
  /// The application's timers that got a delay of 0 since the last poll, each with the tick of that
  /// moment. Some may have been moved or cancelled since.
  var immediate: [(id: TimerID, tick: UInt64)] = []
  private var used: Int = 1
  private var capacity: Int = 16
  private let firstGeneration: UInt32
  private var free: UInt32 = 0
  private(set) var count = 0
  private(set) var usersCount = 0

  package init(firstGeneration: UInt32) {
    self.firstGeneration = firstGeneration
    unsafe entries = Self.allocate(capacity)
    unsafe entries.initialize(to: Entry(generation: firstGeneration))
  }

  deinit {
    unsafe entries.deinitialize(count: used)
    unsafe UnsafeMutableRawPointer(entries).deallocate()
  }

  private static func allocate(_ capacity: Int) -> UnsafeMutablePointer<Entry> {
    let bytes: Int = capacity * MemoryLayout<Entry>.stride
    let memory: UnsafeMutableRawPointer = .allocate(byteCount: bytes, alignment: Prefetch.lineBytes)
    return unsafe memory.bindMemory(to: Entry.self, capacity: capacity)
  }

  /// The first generation after all that any entry has had.
  package var unusedGeneration: UInt32 {
    let most: UInt32 = (0..<used).reduce(0) {
      unsafe max($0, entries[$1].generation &- firstGeneration)
    }
    return firstGeneration &+ most &+ 1
  }

  @inline(__always)
  package mutating func insert(
    period: UInt32, isUsers: Bool = false, action: consuming TimerAction
  ) -> UInt32? {
    if free == 0, !addFreeEntry() { return nil }
    let index: UInt32 = free
    let entry: UnsafeMutablePointer<Entry> = unsafe entries + Int(index)
    free = unsafe entry.pointee.node
    prefetch(free)
    unsafe entry.pointee.period = period
    unsafe entry.pointee.action = action
    unsafe entry.pointee.isRunning = true
    unsafe entry.pointee.isUsers = isUsers
    if isUsers { usersCount += 1 }
    count += 1
    return index
  }

  private mutating func addFreeEntry() -> Bool {
    guard used < Self.timersMax else { return false }
    if used == capacity {
      capacity *= 2
      let larger: UnsafeMutablePointer<Entry> = unsafe Self.allocate(capacity)
      unsafe larger.moveInitialize(from: entries, count: used)
      unsafe UnsafeMutableRawPointer(entries).deallocate()
      unsafe entries = larger
    }
    unsafe (entries + used).initialize(to: Entry(generation: firstGeneration))
    free = UInt32(used)
    used += 1
    dues.append(0)
    return true
  }

  @inline(__always)
  mutating func setDue(_ index: UInt32, to tick: UInt64) {
    if unsafe entries[Int(index)].period != 0 { dues[Int(index)] = tick }
  }

  /// Returns the action, to be released after this call: what it keeps may use timers as it ends.
  @inline(__always)
  package mutating func remove(_ index: UInt32) -> TimerAction? {
    let entry: UnsafeMutablePointer<Entry> = unsafe entries + Int(index)
    unsafe entry.pointee.generation &+= 1
    unsafe entry.pointee.isRunning = false
    unsafe entry.pointee.node = free
    free = index
    if unsafe entry.pointee.isUsers { usersCount -= 1 }
    count -= 1
    return unsafe entry.pointee.action.take()
  }

  /// No timer fires any more: hands out what was to be called, to be let go of. IDs are stale then.
  mutating func removeAll() -> [TimerAction] {
    var actions: [TimerAction] = []
    for index in 1..<used where unsafe entries[index].isRunning {
      if let action: TimerAction = remove(UInt32(index)) { actions.append(action) }
    }
    return actions
  }

  /// Asks for an entry's memory, if there is such an entry.
  @inline(__always)
  func prefetch(_ index: UInt32) {
    if index < used { unsafe Prefetch.line(at: entries + Int(index)) }
  }

  @inline(__always)
  func find(_ id: TimerID) -> UInt32? {
    let index = id.index
    guard index < used, unsafe entries[Int(index)].generation == id.generation,
      unsafe entries[Int(index)].isRunning
    else { return nil }
    return index
  }
}
