import AloftAtomics

/// The calls of a pool's program that haven't been reported yet, and which of them a report means.
///
/// A report that names its attempt is exact. One that names only a slot is taken for the call that
/// the pool waits for there, because a call that was abandoned is likely to hang for much longer.
struct AttemptLedger {
  struct Attempt {
    /// A marker bit, a serial number and the slot, so that it differs from every slot.
    let id: UInt32
    let call: PoolCall
    /// The program's pointer to the pool has to be good until the report.
    let pool: AnyObject
    var isAwaited: Bool
    /// The thread on which its callback is running; 0 afterwards.
    var caller: UInt
    /// Of a retry.
    let rank: UInt8?
    var isIdentified: Bool = false
    var cancel: (() -> Void)?
  }

  private static var marker: UInt32 { 1 << 31 }

  /// For each slot, the oldest first.
  private var attempts: [[Attempt]]
  private var serial: UInt32 = 0
  /// Slots whose check was ended by a report that may have been an abandoned check's.
  var guessedChecks: Set<Int> = []

  init(slots: Int) { attempts = Array(repeating: [], count: slots) }

  /// The slot that a report names, by itself or by an attempt.
  static func slot(of name: UInt32) -> Int {
    name < marker ? Int(name) : Int(name) % LeaseHandle.slotsMax
  }

  func count(in slot: Int) -> Int { attempts[slot].count }

  func awaits(_ call: PoolCall, in slot: Int) -> Bool {
    attempts[slot].contains { $0.isAwaited && $0.call == call }
  }

  func hasCheck(in slot: Int) -> Bool { attempts[slot].contains { $0.call == .checking } }

  func isIdentified(in slot: Int) -> Bool {
    attempts[slot].contains { $0.isAwaited && $0.isIdentified }
  }

  /// Before a callback on the calling thread. Returns the attempt's ID.
  mutating func begin(
    _ call: PoolCall, in slot: Int, of pool: AnyObject, isAwaited: Bool, rank: UInt8? = nil
  ) -> UInt32 {
    var id: UInt32
    repeat {
      serial &+= UInt32(LeaseHandle.slotsMax)
      id = Self.marker | serial | UInt32(slot)
    } while index(of: id) != nil
    attempts[slot].append(
      Attempt(
        id: id, call: call, pool: pool, isAwaited: isAwaited, caller: ThreadLocal.address,
        rank: rank))
    return id
  }

  /// After that callback.
  mutating func returned(_ id: UInt32) {
    if let index: Int = index(of: id) { attempts[Self.slot(of: id)][index].caller = 0 }
  }

  /// The ID of the attempt whose callback the calling thread is in, unless it has been reported.
  mutating func identify(in slot: Int, cancel: (() -> Void)?) -> UInt32? {
    guard let index: Int = running(in: slot) else { return nil }
    attempts[slot][index].cancel = cancel
    attempts[slot][index].isIdentified = true
    return attempts[slot][index].id
  }

  /// Stops waiting for a slot's calls, or only for its retry of a rank. False if there was none.
  mutating func abandon(in slot: Int, rank: UInt8? = nil) -> Bool {
    let chosen: [Int] = attempts[slot].indices.filter {
      attempts[slot][$0].isAwaited && (rank == nil || attempts[slot][$0].rank == rank)
    }
    for index in chosen { attempts[slot][index].isAwaited = false }
    return !chosen.isEmpty
  }

  /// What cancels one of a slot's abandoned calls, or with `ofAny` one of all; each only once.
  mutating func takeCancel(in slot: Int, ofAny: Bool) -> (() -> Void)? {
    let index: Int? = attempts[slot].firstIndex { $0.cancel != nil && (ofAny || !$0.isAwaited) }
    return index.flatMap { attempts[slot][$0].cancel.take() }
  }

  /// Removes the attempt that a report means; nil if there is none.
  mutating func take(_ name: UInt32, _ call: PoolCall, isFailure: Bool) -> Attempt? {
    let slot: Int = Self.slot(of: name)
    let index: Int? = name < Self.marker ? guess(call, in: slot, isFailure) : index(of: name)
    guard let index, attempts[slot][index].call == call else { return nil }
    let attempt: Attempt = attempts[slot].remove(at: index)
    if name < Self.marker, call == .checking, attempt.isAwaited, hasCheck(in: slot) {
      guessedChecks.insert(slot)
    }
    return attempt
  }

  private func guess(_ call: PoolCall, in slot: Int, _ isFailure: Bool) -> Int? {
    let oldest: Int? = attempts[slot].firstIndex { $0.call == call }
    if let index: Int = running(in: slot), attempts[slot][index].call == call {
      // A program that has room for one attempt in each slot ends the former one in `on_open`.
      return isFailure ? oldest : index
    }
    return attempts[slot].lastIndex { $0.isAwaited && $0.call == call } ?? oldest
  }

  private func running(in slot: Int) -> Int? {
    attempts[slot].lastIndex { $0.caller == ThreadLocal.address }
  }

  private func index(of id: UInt32) -> Int? {
    attempts[Self.slot(of: id)].firstIndex { $0.id == id }
  }
}
