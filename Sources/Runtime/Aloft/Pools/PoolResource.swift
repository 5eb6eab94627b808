internal import AloftEngine
import Synchronization

/// A resource that tells its pool when it has died, so that it leaves the pool without a check.
///
/// ``AsyncConnection`` and ``Connection`` conform. A type that wraps one `AsyncConnection` needn't:
/// if the pool's `open` has made exactly one that is still open, the pool watches that. A type that
/// has several, has got its connection elsewhere, or has a `Connection`, passes the call on:
///
/// ```swift
/// struct Redis: PoolResource {
///   let connection: AsyncConnection
///   func joinedPool(as member: PoolMember) { connection.joinedPool(as: member) }
/// }
/// ```
/// Any other type keeps `member`, and calls ``PoolMember/evict()``.
public protocol PoolResource: Sendable {
  /// Called once, after the pool's `open` has returned the resource and before it is lent. It must
  /// not block.
  func joinedPool(as member: PoolMember)
}

/// One resource's place in its pool. It has no effect once the pool has closed that resource.
public struct PoolMember: Sendable {
  let watch: ResourceWatch

  /// Takes the resource out of the pool: it is closed now if it is idle, or else when its lease
  /// ends, however that ends. May be called on any thread, and more than once.
  public func evict() { watch.evict() }
}

extension Connection: PoolResource {
  /// Has the resource evicted when the peer finishes or the connection ends. Any thread.
  public func joinedPool(as member: PoolMember) { member.watch.evict(atEndOf: id) }
}

extension AsyncConnection: PoolResource {
  /// Has the resource evicted when the peer finishes, when the connection ends, when a read or a
  /// write is cancelled, and when a message arrives between two leases. During the pool's check a
  /// message may arrive, and the check fails unless it reads that.
  ///
  /// The pool also learns whether an answer is outstanding: whether more messages were written than
  /// read, or some have arrived and are unread. The resource is then closed instead of being reset.
  /// If a lease is taken back, the connection is reset, so that its holder stops waiting.
  public func joinedPool(as member: PoolMember) {
    _ = stream.pooled.storeIfNil(PooledStream(member.watch, isFramed: hasFraming))
    connection.joinedPool(as: member)
    member.watch.onInterruption { [eventLoop, connection] in
      eventLoop.executeUnrefused { connection.reset() }
    }
  }
}
