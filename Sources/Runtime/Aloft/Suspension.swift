internal import AloftAtomics

#if ALOFT_PUBLIC_TASK_API
  /// `withUnsafeThrowingContinuation` within `withTaskCancellationHandler`. `park` runs in the
  /// caller's isolation. `onCancel` runs on the cancelling thread, and before `park` if the task is
  /// cancelled already.
  @usableFromInline
  package func suspend<Value: Sendable>(
    isolation: isolated (any Actor)? = #isolation,
    _ park: (UnsafeContinuation<Value, any Error>) -> Void, onCancel: @Sendable () -> Void
  ) async throws -> Value {
    try await withTaskCancellationHandler {
      // A closure keeps the isolation only if it uses it.
      _ = isolation
      return unsafe try await withUnsafeThrowingContinuation(park)
    } onCancel: {
      onCancel()
    }
  }
#else
  import Builtin

  @_silgen_name("aloft__add_cancellation_handler")
  private func addCancellationHandler(_ handler: () -> Void) -> UInt
  @_silgen_name("aloft__remove_cancellation_handler")
  private func removeCancellationHandler(_ record: UInt)

  /// As `withUnsafeThrowingContinuation` within `withTaskCancellationHandler`, without the four
  /// executor switches that the latter adds in Swift 6.3.
  ///
  /// `onCancel` runs on the cancelling thread, and before `park` if the task is cancelled already.
  /// This function is never inlined: the handler must outlive its record, and the record lies on
  /// the task's stack, where no allocation of the caller's may come between its two ends.
  @usableFromInline @inline(never)
  nonisolated(nonsending) package func suspend<Value: Sendable>(
    _ park: (UnsafeContinuation<Value, any Error>) -> Void, onCancel: @Sendable () -> Void
  ) async throws -> Value {
    let record: UInt = addCancellationHandler(onCancel)
    defer {
      CurrentTask.acquireResumption()
      removeCancellationHandler(record)
    }
    let actor: (any Actor)? = #isolation
    guard actor == nil else { return unsafe try await withUnsafeThrowingContinuation(park) }
    // Saves two executor switches, as `withDirectContinuation` does.
    return try await Builtin.withUnsafeThrowingContinuation {
      // The continuation is a frozen struct around this one value.
      unsafe park(unsafeBitCast($0, to: UnsafeContinuation<Value, any Error>.self))
    }
  }
#endif
