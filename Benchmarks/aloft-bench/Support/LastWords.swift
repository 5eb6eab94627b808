import Foundation
import Synchronization

/// Passes a child's standard error on to `Warnings` as it comes, and remembers the end of it.
final class LastWords: Sendable {
  private static let bytesMax: Int = 4_096
  private static let linesMax: Int = 10

  private let tail: Mutex<[UInt8]> = Mutex([])
  private let reading = DispatchGroup()

  /// Reads the descriptor on a thread of its own, and closes it at its end.
  init(from descriptor: Int32) {
    reading.enter()
    Thread.detachNewThread { [self] in
      var chunk = [UInt8](repeating: 0, count: Self.bytesMax)
      while true {
        let count: Int = read(descriptor, &chunk, chunk.count)
        if count < 0, errno == EINTR { continue }
        guard count > 0 else { break }
        tail.withLock { $0 = Array(($0 + chunk[..<count]).suffix(Self.bytesMax)) }
        Warnings.write(chunk[..<count])
      }
      close(descriptor)
      reading.leave()
    }
  }

  /// Waits until all is passed on, but not for long: the child's own children may keep the pipe.
  func finish() { _ = reading.wait(timeout: .now() + .milliseconds(200)) }

  /// The last lines of the child's unread output and of its errors, each behind a line break.
  func text(after output: [UInt8]) -> String {
    let lines: [Substring] = [Array(output.suffix(Self.bytesMax)), tail.withLock { $0 }].flatMap {
      String(decoding: $0, as: UTF8.self).split(separator: "\n").suffix(Self.linesMax)
    }
    return lines.isEmpty
      ? " It said nothing." : " Its last words:" + lines.map { "\n  | \($0)" }.joined()
  }
}
