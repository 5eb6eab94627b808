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
        if let line: String = try takeLine() { return line }
        return try await waitForLine()
      }

      /// The same as `next()`, for `for try await`. It is inlined, so that a line which has arrived
      /// costs no switch of executors.
      @inlinable @inline(__always)
      public mutating func next(isolation actor: isolated (any Actor)?) async throws -> String? {
        if actor == nil, let line: String = try takeLine() { return line }
        return try await waitForLine()
      }

      @usableFromInline
      func takeLine() throws -> String? { try reader.takeWithoutWaiting() }

      @usableFromInline
      nonisolated(nonsending) func waitForLine() async throws -> String? {
        defer { extendLifetime(keeper) }
        return try await reader.next()
      }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }
  }
}
