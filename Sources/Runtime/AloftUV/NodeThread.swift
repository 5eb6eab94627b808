import AloftAtomics
package import AloftEngine
import AloftSystem

/// The thread on which a runtime's nodes run, with its event loop. It starts with the runtime's
/// first node, and ends with the runtime. No code of the program runs on it.
package final class NodeThread: Sendable {
  private struct Running {
    let loop: EventLoop
    var thread: pthread_t?
  }

  /// A node has at most 512 peers, with two links, a handshake and a probe for each.
  private static let connectionsMax: Int = 4_096

  private let loops: [EventLoop]
  private let options: EventLoopOptions
  private let running: Locked<Running?> = .init(nil)
  private let refusal: Locked<AloftError?> = .init(nil)

  /// - Parameter loops: the loops of the runtime's program.
  init(beside loops: [EventLoop]) {
    self.loops = loops
    // The program's limits describe its own loops.
    var options = EventLoopOptions()
    options.connectionsMax = Self.connectionsMax
    options.answerPollMax = loops[0].options.answerPollMax
    options.busyPollMax = loops[0].options.busyPollMax
    self.options = options
  }

  /// Returns the thread's loop, and starts the thread if this is the first call. One of the
  /// program's loops must still be running, or be about to start.
  package func loop() throws(AloftError) -> EventLoop {
    if let refusal: AloftError = refusal.value { throw refusal }
    return try running.withLock { running in
      Result { () throws(AloftError) in
        if let running { return running.loop }
        let started: Running = try start()
        running = started
        return started.loop
      }
    }.get()
  }

  /// Starts the thread. If that fails, each later call of `loop` throws the same error.
  func startNowOrNever() {
    do { _ = try loop() } catch { refusal.value = error }
  }

  private func start() throws(AloftError) -> Running {
    let driver = unsafe try UVDriver(connectionsMax: Self.connectionsMax)
    let loop: EventLoop
    do throws(AloftError) {
      loop = try EventLoop(position: 0, loops: 1, options: options, driver: driver)
    } catch {
      driver.close()
      throw error
    }
    driver.attach(loop)
    loop.setSiblings([loop])
    let isTied = Future<Void>()
    var thread = pthread_t()
    let status: Int32 = startThread(named: "aloft-node", joinable: &thread) {
      isTied.wait()
      loop.notes.noteThread()
      loop.enterThread()
      driver.run()
      loop.end()
      driver.close()
      loop.leaveThread()
    }
    guard status == 0 else {
      driver.close()
      loop.forgetSiblings()
      throw AloftError(.system, errno: status, "the node's thread: \(describeErrno(status))")
    }
    // The program's loops wait for a loop that is tied to them, so its thread must exist first.
    NodeLoopTie.tie(loop, to: loops)
    isTied.set(())
    return Running(loop: loop, thread: thread)
  }

  /// Ends the loop, and waits for its thread.
  func stopAndJoin() {
    guard let loop: EventLoop = running.value?.loop,
      let thread: pthread_t = running.withLock({ $0?.thread.take() })
    else { return }
    loop.requestStop()
    pthread_join(thread, nil)
    loop.forgetSiblings()
  }
}
