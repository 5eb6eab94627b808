/// What a connection receives, as lines of text.
extension AsyncConnection {
  /// The received lines, without their line ends (LF or CR LF), each of up to 64 KiB. A new
  /// iteration, over lines or over `messages`, continues after the last line that was read.
  ///
  /// ```swift
  /// for try await line in connection.lines { try await connection.write("you said: \\(line)\\n") }
  /// ```
  public var lines: Lines { lines(bytesMax: 64 << 10) }

  /// The received lines, with another limit. Beyond it the iteration throws `messageTooLarge`.
  public func lines(bytesMax: Int) -> Lines { Lines(connection: self, bytesMax: bytesMax) }

  /// See ``AsyncConnection/lines``. The sequence ends and throws as `messages` does. It also throws
  /// `EBADMSG` if the peer finishes within a line, unless the connection has
  /// `allowsUnterminatedLine`. Invalid UTF-8 is replaced by U+FFFD.
  public struct Lines: AsyncSequence, Sendable {
    let connection: AsyncConnection
    let bytesMax: Int

    public struct AsyncIterator: AsyncIteratorProtocol {
      private let reader: InputLines
      private let connection: AsyncConnection

      init(_ lines: Lines) {
        connection = lines.connection
        reader = InputLines(connection.stream, bytesMax: lines.bytesMax)
      }

      public mutating func next() async throws -> String? {
        if connection.eventLoop.isTimeToYield(after: 64) { await connection.eventLoop.pass() }
        return try await reader.next(on: connection.eventLoop)
      }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }
  }
}
