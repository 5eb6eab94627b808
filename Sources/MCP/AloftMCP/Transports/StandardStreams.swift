internal import AloftSystem
internal import Synchronization

extension ToolServer {
  /// Serves the process that started this one: a message a line, on standard input and output.
  /// Returns when standard input ends, which is how clients end a server.
  ///
  /// What the program prints meanwhile goes to standard error, because standard output belongs to
  /// the protocol. Programs that tools start have an empty standard input.
  ///
  /// - Parameter grace: how long calls that are under way at the end may still take.
  public func serveStandardStreams(grace: Duration = .seconds(1)) async {
    // No program that a tool starts gets these.
    let input = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 3)
    let output = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 3)
    let nothing = unsafe open("/dev/null", O_RDWR | O_CLOEXEC)
    dup2(nothing, STDIN_FILENO)
    if dup2(STDERR_FILENO, STDOUT_FILENO) < 0 { dup2(nothing, STDOUT_FILENO) }
    close(nothing)
    // What was printed before goes there, too.
    fflush(nil)
    if input >= 0, output >= 0 { await serve(input: input, output: output, grace: grace) }
    fflush(nil)
    for (descriptor, stream) in [(input, STDIN_FILENO), (output, STDOUT_FILENO)]
    where descriptor >= 0 {
      dup2(descriptor, stream)
      close(descriptor)
    }
  }

  /// Serves one client on two descriptors, which stay open.
  package func serve(input: Int32, output: Int32, grace: Duration = .seconds(1)) async {
    let lines = LineWriter(descriptor: output)
    let client = ToolClient(of: self, isTrusted: true) { message in
      if message.kind == .report, lines.isFull { return ToolLimit.unreadOutput.report() }
      lines.write(message.bytes, isSignal: message.kind == .signal)
    }
    // Reading blocks, and so must not hold one of the threads that tasks share.
    await withCheckedContinuation { continuation in
      runThread {
        LineReader(descriptor: input).forEach(tooLong: client.refuseLength) { line in
          lines.waitForRoom()
          client.receive(line)
        }
        continuation.resume()
      }
    }
    let end = ContinuousClock.now + grace
    while client.callCount > 0, !lines.isBroken, ContinuousClock.now < end {
      try? await Task.sleep(for: .milliseconds(5))
    }
    client.close()
    await withCheckedContinuation { continuation in
      runThread {
        lines.finish()
        continuation.resume()
      }
    }
  }
}
