public import AloftPool
import Synchronization

/// A request for a lease that has to wait. It is answered once, by `granted` or `refused`, on the
/// loop that is the pool's home, or by `grantedDirectly` if it accepts that.
///
/// Open, and so public, for the reason that `ConnectionHandler` is.
@safe
open class PoolWaiter: @unchecked Sendable {
  // @unchecked: the messages are the pool's while they are under way, `index` and `generation` are
  // its logic's, `phase` is atomic; subclasses prove their own.
  @exclusivity(unchecked) private var memory: UnsafeMutablePointer<PoolMessage>?
  /// Nanoseconds of the runtime's clock; 0 for none.
  @safe @exclusivity(unchecked) final var deadline: UInt64 = 0
  @safe @exclusivity(unchecked) final var since: UInt64 = 0
  /// The address of the loop on which it began to wait, for comparisons only; 0 for none.
  @safe @exclusivity(unchecked) final var loopAddress: UInt = 0
  /// What the pool's home calls it.
  @safe @exclusivity(unchecked) final var index: UInt32 = 0
  @safe @exclusivity(unchecked) final var generation: UInt32 = 0
  private let phase = Atomic<UInt8>(Phase.new)
  private enum Phase { static let new: UInt8 = 0, waiting: UInt8 = 1, cancelled: UInt8 = 2 }

  public init() {}

  deinit { unsafe memory?.deallocate() }

  /// One to wait by and one to cancel by, allocated when a message is needed: at home there is
  /// none. For the thread that waits or cancels, one after the other.
  final var messages: UnsafeMutablePointer<PoolMessage> {
    if let memory = unsafe memory { return unsafe memory }
    let made = UnsafeMutablePointer<PoolMessage>.allocate(capacity: 2)
    unsafe made.initialize(repeating: PoolMessage(), count: 2)
    unsafe memory = unsafe made
    return unsafe made
  }

  /// A reference to it, as a word for `takeRetained`.
  final func passRetained() -> UInt {
    unsafe UInt(bitPattern: Unmanaged.passRetained(self).toOpaque())
  }

  static func takeRetained(at address: UInt) -> PoolWaiter {
    unsafe Unmanaged<PoolWaiter>.fromOpaque(UnsafeRawPointer(bitPattern: address)!)
      .takeRetainedValue()
  }

  open func granted(_ lease: UInt64) {}
  open func refused(_ refusal: PoolRefusal) {}

  /// Whether it may be granted a lease on the thread that returns the resource.
  open var acceptsDirectGrant: Bool { false }

  /// Grants a lease on any thread. The pool's logic is locked, so that the lease can't be taken
  /// back: read the resource, and call `PoolCoordinator.unlockLogic` before anything else.
  open func grantedDirectly(_ lease: UInt64) {
    preconditionFailure("a waiter that accepts direct grants overrides grantedDirectly")
  }

  /// `acceptsDirectGrant` for a word of `passRetained`.
  static func acceptsDirectGrant(at address: UInt) -> Bool {
    unsafe Unmanaged<PoolWaiter>.fromOpaque(UnsafeRawPointer(bitPattern: address)!)
      ._withUnsafeGuaranteedRef { $0.acceptsDirectGrant }
  }

  /// `loopAddress` for such a word.
  static func loopAddress(at address: UInt) -> UInt {
    unsafe Unmanaged<PoolWaiter>.fromOpaque(UnsafeRawPointer(bitPattern: address)!)
      ._withUnsafeGuaranteedRef { $0.loopAddress }
  }

  /// Any thread, once: as `PoolCoordinator.wait`, for a waiter that any thread may `cancel` at any
  /// time, even before this.
  package final func wait(at home: PoolCoordinator, timeout: UInt64) {
    home.wait(self, timeout: timeout)
    // Cancelled meanwhile, by a thread that found it not waiting.
    if phase.exchange(Phase.waiting, ordering: .acquiringAndReleasing) == Phase.cancelled {
      home.cancel(self)
    }
  }

  /// Any thread, once: the waiter is refused, unless it has been answered.
  package final func cancel(at home: PoolCoordinator) {
    if phase.exchange(Phase.cancelled, ordering: .acquiringAndReleasing) == Phase.waiting {
      home.cancel(self)
    }
  }

  /// Whether it was cancelled before it began to wait.
  package final var isCancelled: Bool { phase.load(ordering: .acquiring) == Phase.cancelled }
}
