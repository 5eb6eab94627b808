import CBenchLoad
import Foundation

/// A child process that is spoken to in lines over its standard input and output.
///
/// Every wait is bounded. It is killed with the bench (see `bench_process.h`), and by `stop`.
/// If it fails before that, its status and last words go to standard error.
/// Used from the thread that spawned it alone.
package final class Child {
  package let pid: pid_t
  package let name: String
  private var input: Int32
  private let output: Int32
  private var buffered: [UInt8] = []
  private var status: Int32?
  private let lastWords: LastWords
  /// The bench has sent it a signal that may end it.
  private var isSignalled: Bool = false
  /// How it has ended, and its last words; nil if it runs, or the bench has killed it.
  package private(set) var obituary: String?

  package init(path: String, arguments: [String], cpu: Int?) throws {
    name = ([URL(fileURLWithPath: path).lastPathComponent] + arguments).joined(separator: " ")
    var words: [UnsafeMutablePointer<CChar>?] = ([path] + arguments).map { strdup($0) }
    words.append(nil)
    defer { words.forEach { free($0) } }
    var child = bench_child()
    let result = bench_child_spawn(path, words, Int32(cpu ?? -1), &child)
    guard result == 0 else {
      throw BenchError("can't start \(name): \(String(cString: strerror(-result)))")
    }
    pid = child.pid
    input = child.input
    output = child.output
    lastWords = LastWords(from: child.errors)
  }

  deinit {
    stop(grace: .zero)
    close(output)
  }

  package func writeLine(_ line: String) throws {
    var bytes = Array(line.utf8)
    bytes.append(UInt8(ascii: "\n"))
    var sent = 0
    while sent < bytes.count {
      let n = bytes[sent...].withUnsafeBytes { write(input, $0.baseAddress, $0.count) }
      if n < 0 && errno == EINTR { continue }
      guard n > 0 else {
        throw BenchError("\(name) (pid \(pid)) does not listen any more\(endText())")
      }
      sent += n
    }
  }

  /// The port that a server names once it listens, as `ready PORT`.
  package func readPort() throws -> UInt16 {
    let line = try readLine(within: .seconds(10))
    guard line.hasPrefix("ready "), let port = UInt16(line.dropFirst(6)) else {
      throw BenchError("\(name) said `\(line)` instead of `ready PORT`")
    }
    return port
  }

  /// The next line; an error if it does not come in time or the child has ended.
  package func readLine(within limit: Duration) throws -> String {
    var patience = Patience(limit)
    return try readLine(&patience)
  }

  /// The same, where several lines have the time together.
  package func readLine(_ patience: inout Patience) throws -> String {
    let began = ContinuousClock.now
    while true {
      if let newline = buffered.firstIndex(of: UInt8(ascii: "\n")) {
        let line = String(decoding: buffered[..<newline], as: UTF8.self)
        buffered.removeSubrange(...newline)
        return line
      }
      guard let left = patience.next() else {
        let waited = String(format: "%.0f", began.duration(to: .now).seconds)
        throw LateError("\(name) (pid \(pid)) has not answered in \(waited) s")
      }
      var waiting = pollfd(fd: output, events: Int16(POLLIN), revents: 0)
      _ = poll(&waiting, 1, Int32(left.milliseconds) + 1)
      try readMore()
    }
  }

  /// Returns false at the end of the output.
  private func readChunk() -> Bool {
    var chunk = [UInt8](repeating: 0, count: 64 * 1024)
    let n = read(output, &chunk, chunk.count)
    if n > 0 { buffered.append(contentsOf: chunk[..<n]) }
    return n > 0 || n < 0 && (errno == EAGAIN || errno == EINTR)
  }

  private func readMore() throws {
    if readChunk() { return }
    throw BenchError("\(name) (pid \(pid)) ended before it answered\(endText())")
  }

  private func endText() -> String {
    _ = reaped(within: .milliseconds(200))
    return obituary.map { ": it \($0)" } ?? ""
  }

  private func noteEnd(_ status: Int32) {
    self.status = status
    let signal: Int32 = status & 0x7f
    if isSignalled, [SIGKILL, SIGTERM, SIGINT, SIGQUIT].contains(signal) { return }
    lastWords.finish()
    let cause: String =
      signal == 0
      ? "status \(status >> 8 & 0xff)" : "signal \(signal) (\(String(cString: strsignal(signal))))"
    _ = readChunk()
    let text: String = "has ended with \(cause).\(lastWords.text(after: buffered))"
    obituary = text
    if status == 0 || isSignalled && signal == 0 { return }
    try? FileHandle.standardError.write(contentsOf: Array("\(name) (pid \(pid)) \(text)\n".utf8))
  }

  package func signal(_ number: Int32) {
    if reaped(within: .zero) { return }
    if number != SIGSTOP, number != SIGCONT { isSignalled = true }
    kill(pid, number)
  }

  /// Closes its standard input, which ends every role; what has not ended by then is killed.
  package func stop(grace: Duration = .seconds(2)) {
    if input >= 0 {
      close(input)
      input = -1
    }
    if status != nil || reaped(within: grace) { return }
    signal(SIGKILL)
    _ = reaped(within: .seconds(10))
  }

  private func reaped(within limit: Duration) -> Bool {
    let end = ContinuousClock.now + limit
    while status == nil {
      var wait: Int32 = 0
      let result = bench_child_reap(pid, &wait)
      if result != 0 {
        noteEnd(result > 0 ? wait : 0)
      } else if ContinuousClock.now >= end {
        return false
      } else {
        usleep(2_000)
      }
    }
    return true
  }
}

extension Duration {
  package var seconds: Double {
    Double(components.seconds) + Double(components.attoseconds) / 1e18
  }
  package var milliseconds: Double { seconds * 1e3 }
  package var nanoseconds: UInt64 { UInt64(seconds * 1e9) }
}
