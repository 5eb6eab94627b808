internal import AloftEngine
internal import AloftUV

extension Runtime {
  /// Refuses new TCP connections. Begun handshakes get 20 ms to complete, and completed ones about
  /// half a second to be accepted. A shutdown must follow.
  ///
  /// Closing a listener resets the connections in its queue, and a balancer can't repeat a POST
  /// that it has sent on one.
  package func quiesceListeners() async {
    // This is longer than a round trip to a balancer, which completes a begun handshake.
    let pause: Duration = .milliseconds(20)
    _ = await quiesceEachLoop()
    for _ in 0..<25 {
      try? await Task.sleep(for: pause)
      if await quiesceEachLoop() == 0 { return }
    }
  }

  /// Returns how many connections wait to be accepted.
  private func quiesceEachLoop() async -> Int {
    var waiting: Int = 0
    for loop in eventLoops {
      let count: Int? = try? await loop.run { (loop.core.driver as? UVDriver)?.quiesceListeners() }
      waiting += count ?? 0
    }
    return waiting
  }
}
