#if !ALOFT_PUBLIC_TASK_API
  import Builtin
#endif

/// As `withUnsafeContinuation`, but a caller on no actor saves its two executor switches, which
/// each take the task's lock. A continuation resumes on its task's preferred executor anyway.
@inlinable @inline(__always)
nonisolated(nonsending) package func withDirectContinuation<Value: Sendable>(
  _ park: (UnsafeContinuation<Value, Never>) -> Void
) async -> Value {
  #if ALOFT_PUBLIC_TASK_API
    return unsafe await withUnsafeContinuation(park)
  #else
    let actor: (any Actor)? = #isolation
    guard actor == nil else { return unsafe await withUnsafeContinuation(park) }
    return await Builtin.withUnsafeContinuation {
      // The continuation is a frozen struct around this one value.
      unsafe park(unsafeBitCast($0, to: UnsafeContinuation<Value, Never>.self))
    }
  #endif
}
