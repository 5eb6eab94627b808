import AloftAtomics
import AloftQueue

/// A lane through which one thread sends small messages to one loop without a locked instruction.
/// `ThreadLaneCore` has the algorithm. An entry is an `InlineMessage` and its bytes.
///
/// The memory is the loop's: a line with the loop's address, the credits, and the entries. The
/// thread may use it, and the loop itself, while it is in its seat.
@safe
struct ThreadLane {
  typealias Core = ThreadLaneCore<HardwareMemory>
  typealias Seat = LaneSeatCore<HardwareMemory>

  /// Lanes of one loop. The loop looks at each of them in every round.
  static var countMax: Int { 4 }
  /// 320 KiB, which stay in a core's cache. Further messages take the shared ring.
  private static var capacity: Int { 4_096 }
  private static var entryWords: Int { 1 + InlineMessage.bytesMax / 8 }
  private static var coreOffset: Int { MemoryLine.bytes + LaneCredits.bytes }

  static var bytes: Int { coreOffset + Core.words(capacity: capacity, entryWords: entryWords) * 8 }

  private let start: UnsafeMutableRawPointer

  @inline(__always)
  init(address: UInt) { unsafe start = .init(bitPattern: address).unsafelyUnwrapped }

  var address: UInt { unsafe UInt(bitPattern: start) }

  @inline(__always)
  private var loop: Unmanaged<EventLoop> { unsafe start.load(as: Unmanaged<EventLoop>.self) }

  @inline(__always)
  var credits: LaneCredits { unsafe LaneCredits(at: start + MemoryLine.bytes) }

  @inline(__always)
  var core: Core {
    let memory = unsafe HardwareMemory(base: start + Self.coreOffset)
    return Core(memory: memory, capacity: Self.capacity, entryWords: Self.entryWords)
  }

  /// The loop, before it grants the lane.
  func prepare(for loop: EventLoop) {
    unsafe start.storeBytes(of: Unmanaged.passUnretained(loop), as: Unmanaged<EventLoop>.self)
    credits.initialize()
  }

  /// Asks for the entries 16 places on. The other core has written to them last.
  @inline(__always)
  static func prefetch(after entry: UnsafeMutableRawPointer) {
    Prefetch.bytes(128, at: UInt(bitPattern: entry) &+ 1_280, forWriting: true)
  }

  /// The thread, in its seat: sends a copy of up to `InlineMessage.bytesMax` bytes, and leaves the
  /// seat. A loop that closes a gate waits for that, so one look at the gate is enough.
  ///
  /// Each rare case ends in a function of its own, so the usual one saves few registers.
  @inline(__always)
  func send(
    _ bytes: UnsafeRawBufferPointer, to id: MailboxID, priority: UInt8, leaving seat: Seat
  ) -> SendResult {
    let message = InlineMessage(to: id, count: bytes.count, priority: priority)
    guard credits.take(id)
    else { return unsafe reserveAndPush(message, bytes.baseAddress, to: id, leaving: seat) }
    return unsafe push(message, bytes.baseAddress, leaving: seat)
  }

  @inline(never)
  private func reserveAndPush(
    _ message: InlineMessage, _ bytes: UnsafeRawPointer?, to id: MailboxID, leaving seat: Seat
  ) -> SendResult {
    let result: SendResult = credits.reserve(id)
    if case .accepted = result { return unsafe push(message, bytes, leaving: seat) }
    seat.leave()
    if case .full = result { id.countRefusals() }
    return result
  }

  @inline(__always)
  private func push(
    _ message: InlineMessage, _ bytes: UnsafeRawPointer?, leaving seat: Seat
  ) -> SendResult {
    guard unsafe loop._withUnsafeGuaranteedRef({ $0.transport.overflow.isEmpty })
    else { return unsafe pushToRing(message, bytes, leaving: seat) }
    let inbox: LoopInboxCore<HardwareMemory> = unsafe loop._withUnsafeGuaranteedRef {
      $0.transport.rings.core
    }
    let result: PushResult = inbox.push(to: core) { entry in
      let words: UnsafeMutableRawPointer = unsafe entry.address(ofWord: 0)
      unsafe Self.prefetch(after: words)
      entry.write(0, message.word)
      guard let bytes: UnsafeRawPointer = unsafe bytes else { return }
      unsafe (words + 8).copyLine(from: bytes, count: message.count)
    }
    switch result {
    case .accepted:
      seat.leave()
      return .accepted
    case .acceptedMustWake: return wake(leaving: seat)
    case .full: return unsafe pushToRing(message, bytes, leaving: seat)
    }
  }

  @inline(never)
  private func wake(leaving seat: Seat) -> SendResult {
    unsafe loop._withUnsafeGuaranteedRef { $0.driver.wake() }
    seat.leave()
    return .accepted
  }

  @inline(never)
  private func pushToRing(
    _ message: InlineMessage, _ bytes: UnsafeRawPointer?, leaving seat: Seat
  ) -> SendResult {
    unsafe loop._withUnsafeGuaranteedRef { loop in
      unsafe loop.transport.sendInline(
        UnsafeRawBufferPointer(start: bytes, count: message.count),
        to: message.target(onLoop: loop.number), priority: message.priority
      ) { core.noteClaim(of: $0) }
    }
    seat.leave()
    return .accepted
  }
}

extension ThreadLane.Seat {
  /// The calling thread's seat at a loop. Nil until it has applied for a lane.
  @inline(__always)
  static func current(atLoop number: Int) -> Self? {
    guard let seats = unsafe UnsafeMutableRawPointer(bitPattern: ThreadLocal.laneSeats)
    else { return nil }
    return unsafe Self(memory: HardwareMemory(base: seats).advanced(by: number &* words))
  }
}
