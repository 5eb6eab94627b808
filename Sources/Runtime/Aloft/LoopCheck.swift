internal import AloftEngine
import AloftSystem
import Synchronization

/// Reports calls that are bound to an event loop and were made on another thread.
package enum LoopCheck {
  private static let reported = Mutex<Set<String>>([])

  /// For a call that can't go on.
  @inline(never)
  static func trap(_ call: String) -> Never {
    fatalError("\(mistake(call)): use EventLoop.execute or EventLoop.run")
  }

  /// For a call that is documented to do nothing there: one line on standard error, the first time.
  @inline(never)
  static func warn(_ call: String, result: String = "has no effect") {
    warn(of: call, line: "\(mistake(call)), and \(result): use EventLoop.execute")
  }

  /// Writes `line` to standard error, unless an earlier line was about the same call.
  package static func warn(of call: String, line: @autoclosure () -> String) {
    if reported.withLock({ $0.insert(call).inserted }) { ErrorOutput.writeLine(line()) }
  }

  private static func mistake(_ call: String) -> String {
    if EventLoop.current == nil, AloftEngine.EventLoop.ofThread != nil {
      return "\(call) was called off its event loop, in an actor without a loop's executor"
    }
    let place: String =
      EventLoop.current.map { "event loop \($0.index)" } ?? "a thread without an event loop"
    return "\(call) was called off its event loop, on \(place)"
  }
}
