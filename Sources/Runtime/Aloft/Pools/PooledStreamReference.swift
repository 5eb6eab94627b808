import Synchronization

/// An `AtomicLazyReference` that costs a single load while it is nil. That type's own `load` isn't
/// specialised, and would look up a type for each message of every connection.
struct PooledStreamReference: ~Copyable, Sendable {
  private let reference: AtomicLazyReference<PooledStream> = .init()
  private let isSet: Atomic<Bool> = .init(false)

  @inline(__always)
  func load() -> PooledStream? { isSet.load(ordering: .acquiring) ? reference.load() : nil }

  func storeIfNil(_ stream: PooledStream) -> PooledStream {
    defer { isSet.store(true, ordering: .releasing) }
    return reference.storeIfNil(stream)
  }
}
