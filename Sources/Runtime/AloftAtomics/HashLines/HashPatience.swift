/// How a writer waits for a line that another one holds: it tries again at once, for a line is held
/// for some ten nanoseconds, and lets others run when that was in vain.
@usableFromInline
@frozen
struct HashPatience {
  @usableFromInline var tries = 0

  @inlinable
  init() {}

  @inlinable
  mutating func wait(_ source: HashMemory) {
    tries &+= 1
    if tries & 63 == 0 { source.yield() }
  }
}

extension HashLinesCore {
  /// What `attempt` answers, which is nil while another writer holds the line.
  @inlinable @inline(__always)
  func retrying<Value>(_ attempt: () -> Value?) -> Value {
    var patience = HashPatience()
    while true {
      if let value = attempt() { return value }
      patience.wait(pool.source)
    }
  }
}
