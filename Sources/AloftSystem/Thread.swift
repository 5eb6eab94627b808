/// Runs `body` on a new thread, which ends with it and can't be joined. All signals are blocked
/// there: they are for the program's own threads.
/// - Returns: 0, or the system's error code if it has no more threads; `body` isn't called then.
package func startThread(_ body: @escaping @Sendable () -> Void) -> Int32 {
  // The thread inherits this, so no signal can arrive before it is set.
  var all = sigset_t()
  var before = sigset_t()
  unsafe sigfillset(&all)
  unsafe pthread_sigmask(SIG_SETMASK, &all, &before)
  defer { unsafe pthread_sigmask(SIG_SETMASK, &before, nil) }
  var thread = pthread_t()
  let argument = unsafe Unmanaged.passRetained(ThreadBody(run: body))
  let status = unsafe pthread_create(
    &thread, nil,
    { argument in
      unsafe Unmanaged<ThreadBody>.fromOpaque(argument!).takeRetainedValue().run()
      return nil
    }, argument.toOpaque())
  if status == 0 { pthread_detach(thread) } else { unsafe argument.release() }
  return status
}

private final class ThreadBody: Sendable {
  let run: @Sendable () -> Void
  init(run: @escaping @Sendable () -> Void) { self.run = run }
}
