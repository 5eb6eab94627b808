/// The pool logic's state of one slot, with or without a resource. A transition that isn't possible
/// in the slot's state is a bug of the engine, and traps.
struct PoolSlot {
  enum State: Equatable {
    case vacant
    case opening
    /// Open: idle somewhere, or lent.
    case out
    case checking
    case closing
  }

  /// Why home wants it back.
  enum Errand: Equatable { case none, park, check, close }

  /// Why a resource that was parked is being checked.
  enum IdleCheck: Equatable { case forWaiter, inBackground }

  private(set) var state = State.vacant
  var upstream = 0
  /// The position of the event loop for which it was opened.
  var openedFor: Int?
  var errand = Errand.none
  /// It comes home with each return.
  var isRecalled = false
  var isReclaiming = false
  /// Its borrower hasn't vouched for it, and no reset has succeeded since.
  var isDoubted: Bool = false
  /// The deadline for opening, checking or closing it.
  var dueAt = UInt64.max
  /// From when on opening it counts as slow, and whether it does.
  var slowAt = UInt64.max
  var isSlow = false
  /// When opening it began, and how many further attempts have joined the first.
  var begunAt: UInt64 = 0
  var retries: UInt32 = 0
  /// From when on closing it is given up for a waiter that needs the slot.
  var yieldsAt: UInt64 = .max
  var expiresAt = UInt64.max
  /// The slot's word at the last look, and when it was first seen.
  var seen: UInt64 = 0
  var seenSince: UInt64 = 0
  var checkedAt: UInt64 = 0
  var openedAt: UInt64 = 0
  /// It was parked, and hasn't come home since. A request that can't wait may have taken it.
  var isParked: Bool = false
  var idleCheck: IdleCheck?

  /// It is out, and home wants nothing of it.
  var isPlainlyOut: Bool { state == .out && errand == .none && !isRecalled && !isReclaiming }

  mutating func open() { move(from: .vacant, to: .opening) }
  mutating func opened() { move(from: .opening, to: .out) }
  mutating func openFailed() { move(from: .opening, to: .vacant) }
  mutating func check() { move(from: .out, to: .checking) }
  mutating func checked() { move(from: .checking, to: .out) }
  mutating func close() { move(from: .out, to: .closing) }

  mutating func closed() {
    move(from: .closing, to: .vacant)
    let upstream = upstream
    self = PoolSlot()
    self.upstream = upstream
  }

  private mutating func move(from: State, to: State) {
    guard state == from else {
      preconditionFailure("a pool's slot goes to \(to) from \(from), and is in \(state)")
    }
    state = to
    dueAt = .max
  }
}
