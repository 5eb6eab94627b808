import AloftAtomics
@preconcurrency @unsafe import AloftSystem

/// Waits until the process is asked to stop, as systemd, Kubernetes and Ctrl-C do.
///
/// ```swift
/// await ShutdownSignal.wait()
/// await runtime.shutdown(within: .seconds(5))
/// ```
/// Don't use it beside a `ServiceGroup`, or other code that handles these signals.
public enum ShutdownSignal {
  /// Returns once SIGTERM or SIGINT has arrived, or the task is cancelled. Any tasks may wait.
  ///
  /// The first call installs handlers for both signals. That for SIGTERM stays, whereas a second
  /// SIGINT (Ctrl-C) ends the process at once. Each call flushes standard output, so that what the
  /// program has printed at its start reaches a log.
  /// - Parameter orInputPipeCloses: if standard input is a pipe, its closing counts as a signal,
  ///   for all who wait: the program stops with its parent. Nothing is read from the pipe. A
  ///   terminal, a file and `/dev/null` never count.
  public static func wait(orInputPipeCloses: Bool = false) async {
    _ = trapsSignals
    if orInputPipeCloses { _ = watchesInput }
    unsafe fflush(stdout)
    try? await arrival.wait()
  }

  private static let arrival: Latch = .init()

  private static let trapsSignals: Void = {
    unsafe sem_init(signalled, 0, 0)
    var action: sigaction = sigaction()
    unsafe action.__sigaction_handler.sa_handler = { _ in unsafe sem_post(signalled) }
    action.sa_flags = SA_RESTART
    unsafe sigaction(SIGTERM, &action, nil)
    // The second Ctrl-C has its default action.
    action.sa_flags |= Int32(truncatingIfNeeded: SA_RESETHAND)
    unsafe sigaction(SIGINT, &action, nil)
    start {
      // All other threads may block them.
      var signals: sigset_t = sigset_t()
      for number in [SIGTERM, SIGINT] { unsafe sigaddset(&signals, number) }
      unsafe pthread_sigmask(SIG_UNBLOCK, &signals, nil)
      while unsafe sem_wait(signalled) != 0 {}
      arrival.open()
    }
  }()

  private static let watchesInput: Void = {
    var status: stat = stat()
    guard unsafe fstat(STDIN_FILENO, &status) == 0, status.st_mode & S_IFMT == S_IFIFO else {
      return
    }
    start {
      var input: pollfd = pollfd(fd: STDIN_FILENO, events: 0, revents: 0)
      while unsafe poll(&input, 1, -1) < 0, errno == EINTR {}
      if input.revents & Int16(POLLHUP) != 0 { unsafe sem_post(signalled) }
    }
  }()

  private static func start(_ body: @escaping @Sendable () -> Void) {
    let status: Int32 = startThread(named: "aloft-signals", body)
    if status != 0 { fatalError("no thread can be started to wait for signals (error \(status))") }
  }
}

/// A semaphore, not a pipe: the handler may run on a loop with a private descriptor table.
private nonisolated(unsafe) let signalled: UnsafeMutablePointer<sem_t> = .allocate(capacity: 1)
