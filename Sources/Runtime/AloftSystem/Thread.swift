import CAloftSystem

/// Runs `body` on a new thread, which ends with it and can't be joined. Signals are blocked there,
/// for they are meant for the program's own threads. Faults aren't: the kernel would then end the
/// process without calling the program's crash handler.
/// - Returns: 0, or the system's error code if it has no more threads; `body` isn't called then.
package func startThread(named name: String = "aloft", _ body: @escaping @Sendable () -> Void)
  -> Int32
{
  var started = pthread_t()
  let status = startThread(named: name, joinable: &started, body)
  if status == 0 { pthread_detach(started) }
  return status
}

/// Names the calling thread for `top` and debuggers, in at most 15 bytes.
package func nameCurrentThread(_ name: String) { unsafe aloft__thread_set_name(name) }

/// The kernel's number of the calling thread.
package func currentThreadID() -> Int { Int(aloft__thread_id()) }

/// As `startThread`, for a thread that the caller joins or detaches.
package func startThread(
  named name: String, joinable thread: inout pthread_t, _ body: @escaping @Sendable () -> Void
) -> Int32 {
  // The thread inherits this, so no signal can arrive before it is set.
  var all = sigset_t()
  var before = sigset_t()
  unsafe sigfillset(&all)
  for fault in [SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGSYS] { unsafe sigdelset(&all, fault) }
  unsafe pthread_sigmask(SIG_SETMASK, &all, &before)
  defer { unsafe pthread_sigmask(SIG_SETMASK, &before, nil) }
  let named = ThreadBody {
    nameCurrentThread(name)
    body()
  }
  let argument = unsafe Unmanaged.passRetained(named)
  let status = unsafe pthread_create(
    &thread, nil,
    { argument in
      unsafe Unmanaged<ThreadBody>.fromOpaque(argument!).takeRetainedValue().run()
      return nil
    }, argument.toOpaque())
  if status != 0 { unsafe argument.release() }
  return status
}

private final class ThreadBody: Sendable {
  let run: @Sendable () -> Void
  init(run: @escaping @Sendable () -> Void) { self.run = run }
}
