import Aloft
public import AloftHTTPCodec

extension HTTPResponse {
  /// A response whose body is a file, or a range of its bytes.
  ///
  /// ```swift
  /// let report = try await OpenFile.open("/var/lib/shop/report.pdf")
  /// return .file(report, fields: ["content-type": "application/pdf"])
  /// ```
  /// The threads of `runBlocking` send the file with `sendfile`, as fast as the client takes it, so
  /// a slow disk blocks no loop. With TLS or private descriptor tables they read it instead. If the
  /// file shrinks meanwhile, the connection is reset, and an uncaught error is reported. A range
  /// that isn't within the file gets status 416.
  public static func file(
    _ file: OpenFile, range: Range<Int>? = nil, status: HTTPStatus = .ok, fields: HTTPFields = [:]
  ) -> HTTPResponse {
    let range: Range<Int> = range ?? 0..<file.size
    guard range.lowerBound >= 0, range.upperBound <= file.size else {
      return HTTPResponse(HTTPStatus(416), ["content-range": "bytes */\(file.size)"])
    }
    let content: Content = .stream(length: range.count, .file) { writer in
      try await FileTransfer(file: file, writer: writer).send(range)
    }
    return HTTPResponse(status, fields, content)
  }
}

/// Sends a file as the body of a stream.
///
/// Each step runs on a thread that may block. It sends until the socket is full, and reads a few
/// more bytes, which the loop writes as usual. While those wait in the connection's queue, the
/// loop's own backpressure and timeouts apply, and no thread waits for the client.
private struct FileTransfer {
  /// The most bytes that one step sends, so that other work gets the thread in between.
  private static var sentBytesMax: Int { 16 << 20 }
  /// Fewer bytes are read, which is cheaper than duplicating the socket.
  private static var sentBytesMin: Int { 16 << 10 }
  /// The bytes that a step reads after `sendfile`, and in its place.
  private static var readBytes: (afterSending: Int, instead: Int) { (4 << 10, 256 << 10) }

  let file: OpenFile
  let writer: HTTPBodyWriter

  func send(_ whole: Range<Int>) async throws {
    guard let exchange: HTTPExchange = writer.exchange else { return try await copy(whole) }
    let (loop, core, number) = (exchange.eventLoop, exchange.core, exchange.number)
    let connection: Connection = exchange.connection
    var rest: Range<Int> = try await loop.run { core.hasBody(number) } ? whole : 0..<0
    while !rest.isEmpty {
      while try await !loop.run({ core.flushOutput(number) }) {
        try await loop.reply { core.whenWritable(number, $0) }
      }
      // The loop writes the last bytes, so that it has ended the response before the client has it.
      let part: Range<Int> = rest.dropLast(Self.readBytes.afterSending).prefix(Self.sentBytesMax)
      let sender: Connection.FileSender? =
        part.count < Self.sentBytesMin ? nil : try await loop.run { connection.makeFileSender() }
      let (sent, bytes): (Int, [UInt8]) = try await runBlocking(on: loop) { [file, rest] in
        let sent: Int = try sender?(file.checkedDescriptor(), part) ?? 0
        let count: Int = sent == 0 ? Self.readBytes.instead : Self.readBytes.afterSending
        return (sent, try file.read(rest.dropFirst(sent).prefix(count)))
      }
      try await loop.run { core.noteSent(number, count: sent) }
      try await writer.write(bytes)
      rest = rest.dropFirst(sent + bytes.count)
    }
    // `HTTPExchange.finish` has no effect on a file.
    try await loop.run { core.finish(number) }
  }

  /// Writes to a connection of another server, or to a test's buffer.
  private func copy(_ whole: Range<Int>) async throws {
    for start in stride(from: whole.lowerBound, to: whole.upperBound, by: Self.readBytes.instead) {
      let part: Range<Int> = whole[start...].prefix(Self.readBytes.instead)
      guard let loop: EventLoop = .current else {
        try await writer.write(file.read(part))
        continue
      }
      try await writer.write(runBlocking(on: loop) { [file] in try file.read(part) })
    }
  }

  /// Thousands of downloads can fill the threads' queue or the timers, which only delays a step.
  private func runBlocking<Value: Sendable>(
    on loop: EventLoop, _ step: @escaping @Sendable () throws -> Value
  ) async throws -> Value {
    let deadline: ContinuousClock.Instant = .now + .seconds(30)
    while true {
      do {
        return try await loop.runBlocking(step)
      } catch let error as AloftError where [.inboxFull, .timerLimit].contains(error.code) {
        guard .now < deadline else { throw error }
        try await Task.sleep(for: .milliseconds(20))
      }
    }
  }
}
