import Aloft
import AloftMCP
import AloftSystem

/// The pipes to and from one process of a server, as connections of the gateway's loop.
final class ServerProcess: ConnectionHandler, LoopBound, @unchecked Sendable {
  /// With more unread input a process gets no further request.
  private static let unreadBytesMax: Int = 16 << 20
  /// How long its exit and the end of its output wait for each other.
  private static let lastWordsMax: Duration = .seconds(1)

  private let launcher: Launcher
  private let child: ServerChild
  private var input: Connection?
  private var output: Connection?
  private var splitter: LineSplitter
  private var exit: String?
  private var isFinished: Bool = false
  private var onLine: ((LineSplitter.Line) -> Void)?
  /// Called once, with the reason, unless it has been told to finish.
  var onEnd: ((String) -> Void)?

  /// Input can be written at once, and waits in the pipe. Output waits for ``read(_:)``.
  init(_ program: ProcessProgram, _ launcher: Launcher) throws(Complaint) {
    self.launcher = launcher
    splitter = LineSplitter(bytesMax: launcher.lineBytesMax)
    let pipes: [PipeEnds] = try PipeEnds.make(count: 3)
    child = ServerChild(launcher, lifeline: pipes[2])
    input = adopt(pipes[0].write)
    output = adopt(pipes[1].read)
    output?.pauseReading()
    // Without its input it exits, or doesn't answer its handshake.
    child.start(program, input: pipes[0].read, output: pipes[1].write) { [self] reason in
      launcher.loop.executeUnrefused { self.exited(reason) }
    }
  }

  private func adopt(_ pipe: Int32) -> Connection? {
    let connection = launcher.loop.adopt(pipe: pipe, queuedBytesMax: 1 << 30, handler: self)
    if connection != nil { launcher.pipeCount += 1 }
    return connection
  }

  var pid: Int32? { child.pid }
  var hasExited: Bool { exit != nil }
  var isStuck: Bool { input?.queuedBytes ?? 0 > Self.unreadBytesMax }

  func read(_ onLine: @escaping (LineSplitter.Line) -> Void) {
    self.onLine = onLine
    output?.resumeReading()
  }

  func write(_ message: JSON) {
    var line: [UInt8] = []
    line.reserveCapacity(512)
    message.write(to: &line)
    line.append(UInt8(ascii: "\n"))
    input?.write(line)
  }

  /// Closes its input, and has it terminated if it still runs after `grace`.
  func finish(grace: Duration = Launcher.patience) {
    guard !isFinished else { return }
    (isFinished, onLine, onEnd) = (true, nil, nil)
    input?.reset()
    // Its last output is discarded, so that it gets no SIGPIPE while it cleans up.
    if hasExited { output?.reset() } else { output?.resumeReading() }
    child.stop(after: grace)
  }

  private func exited(_ reason: String) {
    exit = reason
    if isFinished { output?.reset() } else { endSoon() }
  }

  private func endSoon() {
    guard !isFinished else { return }
    if hasExited, output == nil || onLine == nil { return end() }
    if (try? launcher.loop.schedule(after: Self.lastWordsMax) { self.end() }) == nil { end() }
  }

  private func end() {
    let onEnd = onEnd
    let reason: String = exit ?? "it has closed its standard \(output == nil ? "output" : "input")"
    finish()
    onEnd?(reason)
  }

  // MARK: From the loop

  func received(_ connection: Connection, _ bytes: RawSpan) {
    guard !isFinished else { return }
    for line in splitter.split(bytes) { onLine?(line) }
  }

  func readClosed(_ connection: Connection) {
    if let line = splitter.finish() { onLine?(line) }
    connection.reset()
  }

  /// Calls in flight need the pipes until the clients have their responses.
  func draining(_ connection: Connection) {}

  func closed(_ connection: Connection, reason: CloseReason) {
    launcher.pipeCount -= 1
    if connection == input { input = nil } else { output = nil }
    endSoon()
  }
}
