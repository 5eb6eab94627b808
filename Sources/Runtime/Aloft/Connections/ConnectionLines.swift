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
  public func lines(bytesMax: Int) -> Lines {
    Lines(stream: stream, keeper: keeper, bytesMax: bytesMax)
  }

  /// See ``AsyncConnection/lines``. The sequence ends and throws as `messages` does. It also throws
  /// `EBADMSG` if the peer finishes within a line, unless the connection has
  /// `allowsUnterminatedLine`. Invalid UTF-8 is replaced by U+FFFD.
  public struct Lines: AsyncSequence, Sendable {
    let stream: ConnectionStream
    let keeper: AsyncConnection?
    let bytesMax: Int

    public struct AsyncIterator: AsyncIteratorProtocol {
      private let reader: InputLines
      private let keeper: AsyncConnection?

      init(_ lines: Lines) {
        keeper = lines.keeper
        reader = InputLines(lines.stream, bytesMax: lines.bytesMax)
      }

      public mutating func next() async throws -> String? {
        defer { extendLifetime(keeper) }
        let loop: EventLoop = reader.stream.eventLoop
        if loop.isTimeToYield(after: 64) { await loop.pass() }
        return try await reader.next(on: loop)
      }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }
  }
}
