package import AloftEngine
package import CAloftLoop

/// An event loop on the application's own libuv loop, whose thread and run are the application's.
@safe
package final class HostedLoop: @unchecked Sendable {
  // @unchecked: made and used on the thread that runs the host's loop.
  package let loop: EventLoop
  package let names: Names
  package let nodeThread: NodeThread
  private let driver: UVDriver
  private let monitor: StallMonitor?
  private var onEnded: (() -> Void)?

  /// The calling thread becomes the event loop's: it is the one that runs `host`.
  package init(host: UnsafeMutablePointer<uv_loop_t>, _ options: LoopGroupOptions)
    throws(AloftError)
  {
    let options = try LoopGroup.check(options)
    guard EventLoop.ofThread == nil else {
      throw AloftError(.wrongThread, "the calling thread runs an event loop already")
    }
    driver = unsafe try UVDriver(connectionsMax: options.connectionsMax, host: host)
    var loopOptions = options.loop
    loopOptions.connectionsMax = options.connectionsMax
    do throws(AloftError) {
      loop = try EventLoop(position: 0, loops: 1, options: loopOptions, driver: driver)
      names = Names(loops: [loop])
      monitor = options.monitor(of: names)
      try monitor?.start()
    } catch {
      // Gone in the turns of the host's loop that follow, which keep the driver until then.
      driver.stop()
      throw error
    }
    nodeThread = NodeThread(beside: [loop])
    driver.attach(loop)
    loop.setSiblings([loop])
    loop.uncaught = UncaughtErrors()
    loop.limits = LimitLog(spelling: options.optionSpelling)
    loop.notes.noteThread()
    loop.enterThread()
  }

  /// Has `action` called, in a close callback of the host's loop, when the event loop has left it.
  /// Before `EventLoop.requestStop`; keeps this object alive until then.
  package func whenEnded(_ action: @escaping () -> Void) {
    driver.whenClosed { [self] in
      loop.end()
      nodeThread.stopAndJoin()
      monitor?.stop()
      loop.leaveThread()
      loop.forgetSiblings()
      ShutdownNotice(of: [loop])?.writeToStandardError()
      action()
    }
  }
}
