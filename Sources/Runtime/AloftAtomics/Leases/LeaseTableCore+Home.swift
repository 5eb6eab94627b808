// What the home of a pool does: it alone calls these, but for what says "any thread".
extension LeaseTableCore {
  /// Home. Takes any shared idle resource; nil when there is none for certain.
  public func takeHome() -> Int? {
    let handle = take(from: 0, leaving: LeaseWord.away)
    if handle == UInt64.max { return nil }
    return LeaseHandle(rawValue: handle).slot
  }

  /// Home. Takes this slot; false when it isn't shared idle.
  public func takeHome(_ slot: Int) -> Bool {
    takeSlot(slot, leaving: LeaseWord.away).rawValue != UInt.max
  }

  /// Home. Makes a resource that is at home available to all threads. `mustWake`: there are
  /// waiters, look again.
  public func shareIdle(_ slot: Int) -> LeaseReturn {
    let word = LeaseWord(rawValue: memory.loadRelaxed(state(slot)))
    memory.storeSequential(state(slot), word.held(by: LeaseWord.sharedIdle).rawValue)
    return publish(slot)
  }

  /// Home. Parks a resource that is at home. The store pairs with the exchange in `unpark`.
  package func park(_ slot: Int) {
    let word = LeaseWord(rawValue: memory.loadRelaxed(state(slot)))
    memory.storeSequential(state(slot), word.held(by: LeaseWord.parked).rawValue)
  }

  /// Any thread. Takes a resource if it is parked. It is the caller's then, as if it were at home.
  package func unpark(_ slot: Int) -> Bool {
    let word = LeaseWord(rawValue: memory.loadRelaxed(state(slot)))
    guard word.holder == LeaseWord.parked else { return false }
    let away: UInt = word.held(by: LeaseWord.away).rawValue
    return memory.compareExchangeSequential(state(slot), word.rawValue, away) == word.rawValue
  }

  /// Home. Lends a resource that is at home: the handle, without its pool's number, goes to the
  /// borrower by a message.
  @inlinable
  public func lend(_ slot: Int) -> LeaseHandle {
    let before = LeaseWord(rawValue: memory.loadRelaxed(state(slot)))
    let word = before.next(holder: LeaseWord.lent)
    memory.storeRelaxed(state(slot), word.rawValue)
    if _slowPath(before.endsLap) { Self.beginLap(memory.advanced(by: state(slot))) }
    return LeaseHandle(pool: 0, slot: slot, generation: word.generation)
  }

  /// Home. Whether the loop has to be sent a message: else one is under way, and it will do.
  public func requestFlush(of loop: Int) -> Bool { change(flushWanted(loop)) { _ in 1 } == 0 }

  /// Any thread. How many a loop kept a moment ago.
  public func keptCount(by loop: Int) -> Int { Int(bitPattern: memory.loadRelaxed(slice(loop))) }

  /// Any thread. The slot's word a moment ago.
  public func observe(_ slot: Int) -> LeaseObservation {
    LeaseObservation(word: LeaseWord(rawValue: memory.loadRelaxed(state(slot))))
  }

  /// Any thread. How often the slot had been lent a moment ago: each lease has the next generation.
  public func leases(of slot: Int) -> UInt64 {
    UInt64(memory.loadRelaxed(laps(slot))) &* LeaseHandle.generationMask &+ observe(slot).generation
  }

  /// Home. Ends a lease that its borrower doesn't return; the handle is stale from then on.
  /// `mustSendHome`: it is at home. `mustForward`: its loop has to do it. `stale`: it came back.
  public func reclaim(_ slot: Int, _ observation: LeaseObservation) -> LeaseReturn {
    sendHome(LeaseHandle(pool: 0, slot: slot, generation: observation.word.generation))
  }
}

/// In whose hands a resource was, seen from elsewhere: two that are equal mean that it has not
/// been lent or returned in between.
public struct LeaseObservation: Equatable, Sendable {
  @usableFromInline let word: LeaseWord

  @inlinable
  init(word: LeaseWord) { self.word = word }

  public var isIdle: Bool { word.isIdle }
  public var isLent: Bool { word.isLent }
  package var isParked: Bool { word.holder == LeaseWord.parked }
  /// The generation of the last lease.
  public var generation: UInt64 { word.generation }
  public var rawValue: UInt64 { UInt64(word.rawValue) }

  public static func == (left: LeaseObservation, right: LeaseObservation) -> Bool {
    left.word.rawValue == right.word.rawValue
  }
}
