internal import AloftAtomics
internal import AloftEngine

/// Takes lines from a connection's input. It takes no byte beyond the line that it returns, so any
/// later iteration, over lines or messages, goes on from there.
final class InputLines: LoopStream, @unchecked Sendable {
  // @unchecked: what changes is touched on the connection's loop alone.
  let stream: ConnectionStream
  private let bytesMax: Int
  /// The beginning of a line, for as long as a task waits for its end.
  private var begun: [UInt8] = []
  private var reader: StreamReader<String>?
  /// Only the reading task uses this.
  private var mustYield: Bool = false
  var waitCount: UInt32 = 0

  init(_ stream: ConnectionStream, bytesMax: Int) {
    self.stream = stream
    self.bytesMax = bytesMax
  }

  /// Any thread: returns a line that has arrived, if the task runs on the loop and may go on.
  func takeWithoutWaiting() throws(AloftError) -> String? {
    guard stream.eventLoop.mayParkTask else { return nil }
    mustYield = stream.eventLoop.isTimeToYield(after: 64)
    return mustYield ? nil : try takeWholeLine()
  }

  /// Any thread: waits for the next line; nil at the end. It leaves the caller's actor, whose other
  /// calls a peer that keeps sending would delay.
  @concurrent func next() async throws -> String? {
    let loop: EventLoop = stream.eventLoop
    if exchange(&mustYield, with: false) || loop.isTimeToYield(after: 64) { await loop.pass() }
    if loop.mayParkTask, let line: String = try takeWholeLine() { return line }
    guard loop.isCurrent, stream.hasCancelledTask else { return try await read(on: loop) }
    // Everything has arrived, so this wait ends by itself.
    return try await Reply.value(ended: .failure(AloftError.runtimeClosed)) { reply in
      waitCount &+= 1
      wait(.remote(reply))
    }.get()
  }

  /// Returns the next line if it has arrived, and otherwise leaves the input as it is.
  private func takeWholeLine() throws(AloftError) -> String? {
    stream.checkSoleReader()
    if let line: String = try take() { return line }
    putBack()
    return nil
  }

  func wait(_ reader: StreamReader<String>) {
    stream.checkSoleReader()
    self.reader = reader
    stream.lineReader = self
    goOn()
  }

  func withdrawReader() -> StreamReader<String>? {
    guard reader != nil else { return nil }
    stream.lineReader = nil
    putBack()
    return reader.take()
  }

  func noteCancellation() { stream.noteCancellation() }

  func willThrow(_ error: any Error, on loop: EventLoop) async {
    await stream.willThrow(error, on: loop)
  }

  /// For the task that waits: more has arrived, or the end.
  func goOn() {
    let result: Result<String?, any Error>
    do {
      let line: String? = try take()
      guard line != nil || stream.hasEnded else { return }
      result = .success(try line ?? last())
    } catch {
      result = .failure(error)
    }
    withdrawReader()?.complete(result)
  }

  private func putBack() {
    if !begun.isEmpty { stream.putBack(exchange(&begun, with: [])) }
  }

  /// The next line, if it is there up to its end.
  private func take() throws(AloftError) -> String? {
    try checkLength(0)
    while let bytes = unsafe stream.peek() {
      var end: Int? = unsafe FrameDecoder.lineFeed(in: bytes)
      if case .lines = stream.settings.framing { end = bytes.count }
      let part = unsafe UnsafeRawBufferPointer(rebasing: bytes[..<(end ?? bytes.count)])
      let hasReturn: Bool = unsafe (part.last ?? begun.last) == UInt8(ascii: "\r")
      let length: Int = begun.count + part.count - (hasReturn ? 1 : 0)
      try checkLength(length)
      defer { stream.drop(bytes: part.count + 1) }
      if end != nil, begun.isEmpty {
        return unsafe String(decoding: part[..<length], as: UTF8.self)
      }
      unsafe begun.append(contentsOf: part)
      if end != nil {
        return String(decoding: exchange(&begun, with: [])[..<length], as: UTF8.self)
      }
    }
    return nil
  }

  private func checkLength(_ length: Int) throws(AloftError) {
    guard length > bytesMax || stream.isWithinLongLine else { return }
    stream.isWithinLongLine = true
    begun = []
    throw AloftError(.messageTooLarge, "the line is longer than the limit of \(bytesMax) bytes")
  }

  /// At the end of the input.
  private func last() throws(AloftError) -> String? {
    if let error: AloftError = stream.readEnd() { throw error }
    if begun.isEmpty { return nil }
    guard stream.settings.atEnd.contains(.allowsUnterminatedLine) else { throw .unfinishedMessage }
    return String(decoding: exchange(&begun, with: []), as: UTF8.self)
  }
}
