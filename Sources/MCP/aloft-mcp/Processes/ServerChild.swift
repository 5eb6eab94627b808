import Aloft
import AloftSystem
import CAloftLoop
import Synchronization

/// One process of a server as a child of the supervisor. Any thread may use it.
final class ServerChild: ProcessHandler {
  private struct State {
    var pid: Int32?
    var start: Task<Void, Never>?
    var onExit: (@Sendable (String) -> Void)?
  }

  private let launcher: Launcher
  private let name: String
  /// Closing it kills the process group. The kernel closes it when the gateway is killed.
  private let lifeline: PipeEnds
  private let state = Mutex(State())

  init(_ launcher: Launcher, lifeline: PipeEnds) {
    self.launcher = launcher
    self.lifeline = lifeline
    name = launcher.orphans.register()
  }

  var pid: Int32? { state.withLock { $0.pid } }

  /// Takes both descriptors over. `onExit` is also called if the program can't be run.
  func start(
    _ program: ProcessProgram, input: Int32, output: Int32,
    onExit: @escaping @Sendable (String) -> Void
  ) {
    var program: ProcessProgram = program
    program.standardInput = .descriptor(input)
    program.standardOutput = .descriptor(output)
    program.environment.append("\(Orphans.variable)=\(name)")
    state.withLock { $0.onExit = onExit }
    let start = Task(executorPreference: launcher.supervisor.eventLoop.executor) {
      [self, program] in
      defer { PipeEnds(read: input, write: output).close() }
      do {
        _ = try await launcher.supervisor.addProcess(
          name, program, restart: .temporary, stopWithin: Launcher.patience, handler: self
        ).pid()
      } catch { exited("\(error)") }
    }
    state.withLock { $0.start = start }
  }

  /// Sends its group SIGTERM after `grace`, and then SIGKILL.
  func stop(after grace: Duration) {
    guard let start = state.withLock({ $0.onExit == nil ? nil : $0.start }) else { return }
    let loop: EventLoop = launcher.supervisor.eventLoop
    _ = Task(executorPreference: loop.executor) { [supervisor = launcher.supervisor, name] in
      await start.value
      try loop.schedule(after: grace) {
        _ = Task(executorPreference: loop.executor) { try await supervisor.remove(name) }
      }
    }
  }

  private func exited(_ reason: String) {
    guard let onExit = state.withLock({ $0.onExit.take() }) else { return }
    lifeline.close()
    launcher.orphans.unregister(name)
    onExit(reason)
  }

  // MARK: From the supervisor

  func started(_ worker: ProcessWorker, pid: Int32) {
    state.withLock { $0.pid = pid }
    launcher.orphans.started(name, pid: pid)
    // Where this fails, the process itself still has the parent-death signal.
    _ = aloft__kill_group_on_close(lifeline.read, lifeline.write, pid)
  }

  func received(_ worker: ProcessWorker, _ bytes: RawSpan) {}

  func ended(_ worker: ProcessWorker, _ end: ProcessEnd) {
    switch end {
    case .exited(127): exited("its command was not found")
    case .exited(let code): exited("it exited with status \(code)")
    case .signaled(let number): exited("signal \(number) ended it")
    case .unknown: exited(pid == nil ? "the system starts no further process" : "it has ended")
    }
  }
}
