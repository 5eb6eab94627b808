/// What a pool waits for in a slot.
public enum PoolCall: UInt8, Sendable {
  case opening, closing, checking
}

/// A pool's handler that has the pool's resources: the part that the Swift and the C API have in
/// common.
///
/// Open, and so public, for the reason that `ConnectionHandler` is.
@safe
open class ResourceHandler<Resource: Sendable>: PoolHandler, @unchecked Sendable {
  // @unchecked: `pool` is the home's, and set before that starts; subclasses prove their own.

  /// Held until nothing is open any more, so that a borrower needs to hold nothing.
  public private(set) final var pool: PoolStore<Resource>?

  /// Before the pool starts.
  open func attach(_ pool: PoolStore<Resource>) { self.pool = pool }

  override open func drained() { pool = nil }

  override public final func open(_ slot: Int, upstream: Int) {
    guard let pool else { return }
    attempt(.opening, in: slot, of: pool) { open(slot, upstream: upstream, of: pool) }
  }

  override public final func close(_ slot: Int) {
    guard let pool else { return }
    guard let resource = unsafe pool.places[slot] else { return pool.home.closed(slot) }
    unsafe pool.places[slot] = nil
    attempt(.closing, in: slot, of: pool) { close(resource, in: slot, of: pool) }
  }

  override public final func check(_ slot: Int) {
    guard let pool else { return }
    guard hasCheck || pool.home.recalls.isBusy(slot), let resource = unsafe pool.places[slot] else {
      return pool.home.checked(slot, isSound: true)
    }
    attempt(.checking, in: slot, of: pool) { check(resource, in: slot, of: pool) }
  }

  /// Runs `body`, which makes one of the calls below.
  open func attempt(
    _ call: PoolCall, in slot: Int, of pool: PoolStore<Resource>, _ body: () -> Void
  ) { body() }

  open func open(_ slot: Int, upstream: Int, of pool: PoolStore<Resource>) {}
  open func close(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {}
  open func check(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {}
}
