import Aloft

/// What all server processes have in common: the loop of their pipes, and their supervisor. That is
/// on another loop, because starting a process blocks.
final class Launcher: LoopBound, @unchecked Sendable {
  /// How long a process may take to exit after the end of its input, and then after SIGTERM.
  static let patience: Duration = .seconds(2)

  let loop: EventLoop
  let supervisor: Supervisor
  let lineBytesMax: Int
  let orphans = Orphans()
  /// The connections of `loop` that are pipes.
  var pipeCount: Int = 0

  init(on loop: EventLoop, supervisingOn runtime: Runtime, lineBytesMax: Int) async throws {
    self.loop = loop
    self.lineBytesMax = lineBytesMax
    var options = SupervisorOptions()
    // One that is slow to stop must not hold up the others.
    options.inFlightMax = options.childrenMax
    supervisor = try await runtime.supervise(options)
    try await supervisor.eventLoop.run { [orphans, home = supervisor.eventLoop] in
      _ = try home.schedule(after: .zero, repeating: .milliseconds(500)) { orphans.sweep() }
    }
  }

  /// Any thread: waits until the processes, which have been told to finish, are gone.
  func wait() async {
    let end: ContinuousClock.Instant = .now + Self.patience * 3
    while !orphans.isEmpty, .now < end {
      try? await Task.sleep(for: .milliseconds(10))
      try? await supervisor.eventLoop.run { [orphans] in orphans.sweep() }
    }
  }
}
