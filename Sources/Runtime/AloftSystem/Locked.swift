/// A value that any thread may read and replace.
package final class Locked<Value>: @unchecked Sendable {
  // @unchecked: guarded by the lock. Whoever makes it for several threads has a `Sendable` value.
  private let lock = Lock()
  private var stored: Value

  package init(_ value: Value) { stored = value }

  package var value: Value {
    get { lock.withLock { stored } }
    set {
      // The former one is released after the lock.
      var former = newValue
      lock.withLock { swap(&stored, &former) }
    }
  }

  /// Reads and changes it in one step.
  package func withLock<Result>(_ body: (inout Value) -> Result) -> Result {
    lock.withLock { body(&stored) }
  }
}
