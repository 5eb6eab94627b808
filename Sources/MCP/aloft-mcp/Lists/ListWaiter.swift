import Aloft

/// A client's wait for one server's list. It ends once: when the list is there, or its time is up.
final class ListWaiter {
  /// With an earlier version of the list to fall back on.
  static let refreshTime: Duration = .milliseconds(500)
  /// With the list for clients without capabilities to fall back on.
  static let variantTime: Duration = .seconds(2)
  /// With nothing to fall back on. The client of openai-agents gives up after 5 s.
  static let firstTime: Duration = .seconds(4)

  private var completion: (() -> Void)?
  private var timer: LoopTimer?

  init(for time: Duration, on loop: EventLoop, completion: @escaping () -> Void) {
    assert(loop.isCurrent)
    self.completion = completion
    if time > .zero { timer = try? loop.schedule(after: time) { self.finish() } }
    if timer == nil { finish() }
  }

  var isFinished: Bool { completion == nil }

  func finish() {
    timer.take()?.cancel()
    completion.take()?()
  }
}
