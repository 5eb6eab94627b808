import Aloft
import RuntimeSupport
import Synchronization
import TestSupport

/// Stands for a database, in a runtime of its own: it returns each line that it gets, but none that
/// begins with `note`, and twice one that begins with `list`. It can stall, hang up, and be away.
final class LineUpstream: Sendable {
  struct NoAnswer: Error {}

  let address: SocketAddress
  /// Answers wait while this is set.
  let isStalled: Atomic<Bool> = .init(false)
  /// Lines that have arrived, and connections that are open.
  let asked: Atomic<Int> = .init(0)
  let open: Atomic<Int> = .init(0)
  private let runtime: Mutex<Runtime?> = .init(nil)
  private let connections: Mutex<[AsyncConnection]> = .init([])

  static var options: ConnectionOptions {
    var options = ConnectionOptions()
    options.lineBytesMax = 1 << 16
    return options
  }

  /// It is away until `start`.
  init(port: UInt16) { address = SocketAddress("127.0.0.1", port) }

  /// Runs `body` with a started upstream on TCP, and a runtime of two loops for its clients.
  static func with(_ body: (LineUpstream, Runtime) async throws -> Void) async throws {
    let upstream = LineUpstream(port: try freePorts(1)[0])
    let runtime = try Runtime(.init(eventLoops: 2, connectionsMax: 256))
    try await upstream.start()
    var failure: (any Error)?
    do { try await body(upstream, runtime) } catch { failure = error }
    await runtime.shutdown(within: .zero)
    await upstream.stop()
    if let failure { throw failure }
  }

  func start() async throws {
    let fresh = try Runtime(.init(eventLoops: 1, connectionsMax: 256))
    runtime.withLock { $0 = fresh }
    _ = try await fresh.listen(on: address, options: Self.options) { [self] connection in
      connections.withLock { $0.append(connection) }
      open.add(1, ordering: .relaxed)
      defer { open.subtract(1, ordering: .relaxed) }
      for try await line in connection.messages {
        asked.add(1, ordering: .relaxed)
        while isStalled.load(ordering: .relaxed) { try await Task.sleep(for: .milliseconds(1)) }
        if line.starts(with: "note".utf8) { continue }
        try await connection.write(line)
        if line.starts(with: "list".utf8) { try await connection.write(line) }
      }
    }
  }

  func stop() async {
    await runtime.withLock { $0.take() }?.shutdown(within: .zero)
    connections.withLock { $0 = [] }
  }

  /// Calls `body` with each connection that it has accepted so far.
  func forEachConnection(_ body: (AsyncConnection) async -> Void) async {
    for connection in connections.withLock({ $0 }) { await body(connection) }
  }

  /// A pool with defaults for all but its size. Its check is content with any line, as a careless
  /// one is.
  func pool(in runtime: Runtime, size: Int, hasCheck: Bool) throws -> Pool<AsyncConnection> {
    let check: @Sendable (AsyncConnection) async -> Bool = { (try? await $0.echo("ping")) != nil }
    return try Pool(
      runtime, PoolOptions(size: size),
      open: { [address] in try await runtime.connect(to: address, options: Self.options) },
      close: { await $0.close() }, check: hasCheck ? check : nil)
  }
}

extension AsyncConnection {
  /// Sends a line, and returns the next one that arrives.
  func echo(_ question: String) async throws -> String {
    try await write(question)
    for try await answer in messages { return String(decoding: answer, as: UTF8.self) }
    throw LineUpstream.NoAnswer()
  }
}
