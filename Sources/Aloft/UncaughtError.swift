internal import AloftEngine
import AloftSystem
import Synchronization

/// An error that the program hasn't caught. See `Runtime.Options.onUncaughtError`.
public struct UncaughtError: Sendable, CustomStringConvertible {
  /// The code that threw an error.
  public enum Source: Sendable, Hashable {
    /// The task that serves this connection, which is reset.
    case connection(Connection)
    /// This mailbox's handler.
    case mailbox(Mailbox)
  }

  /// The error.
  public let error: any Error
  /// The code that threw it.
  public let source: Source

  public var description: String {
    switch source {
    case .connection: "a connection's task threw an error, and the connection is reset: \(error)"
    case .mailbox: "a mailbox's handler threw an error: \(error)"
    }
  }
}

/// Tells the program of its uncaught errors: the hook that it has set, else the log of a service
/// that runs the runtime, else standard error.
final class UncaughtErrors: Sendable {
  private let hook: (@Sendable (UncaughtError) -> Void)?
  let log = Locked<(@Sendable (UncaughtError) -> Void)?>(nil)
  /// The second in which a line was last written, and how many errors had none since.
  private let lastLine = Atomic<Int>(0)
  private let untold = Atomic<Int>(0)

  init(_ hook: (@Sendable (UncaughtError) -> Void)?) { self.hook = hook }

  func report(_ error: any Error, of source: UncaughtError.Source) {
    let uncaught = UncaughtError(error: error, source: source)
    if let hook { return hook(uncaught) }
    if let log = log.value { return log(uncaught) }
    let second = Deadline.now.tv_sec
    guard lastLine.exchange(second, ordering: .relaxed) != second else {
      untold.add(1, ordering: .relaxed)
      return
    }
    let others = untold.exchange(0, ordering: .relaxed)
    let line = "aloft: \(uncaught)" + (others > 0 ? " (and \(others) more before)" : "") + "\n"
    // What standard error doesn't take is lost, and the loop goes on.
    var text = line
    text.withUTF8 { _ = unsafe write(STDERR_FILENO, $0.baseAddress, $0.count) }
  }
}

extension Runtime {
  /// Any thread: where uncaught errors go if the program has no hook for them. The last one counts.
  package func logUncaughtErrors(_ log: @escaping @Sendable (UncaughtError) -> Void) {
    uncaught.log.value = log
  }
}
