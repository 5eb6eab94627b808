import Aloft
import AloftHTTP
import AloftHTTPCodec
import Foundation
import TestSupport

/// A server program that is drawn from a seed. It gives each client one long answer, in one of the
/// ways in which people write that. `DrawnServerTests` shuts it down meanwhile.
final class DrawnServer: Sendable {
  /// The API that serves the client.
  enum Front: CaseIterable {
    case connection, connectionHandler, stream, exchange, webSocket, webSocketHandler

    var isHTTP: Bool { self == .stream || self == .exchange }
    var isWebSocket: Bool { self == .webSocket || self == .webSocketHandler }

    var writers: [Writer] {
      switch self {
      case .connection, .webSocket: Writer.allCases
      case .stream: [.ownTask, .asyncLet, .task, .actor]
      case .connectionHandler, .exchange, .webSocketHandler: [.task, .actor, .thread]
      }
    }
  }

  /// The code that writes the answer. The task of `ownTask` only sends.
  enum Writer: CaseIterable { case ownTask, asyncLet, task, actor, thread }

  /// The choices of one seed.
  struct Plan {
    let front: Front
    let writer: Writer
    let profile: SocketProfile
    /// Whether the answer comes from an upstream, which the writer connects to.
    let isRelay: Bool
    /// Whether the writer closes the connection behind the answer.
    let closes: Bool
    let hasAmpleTime: Bool
    let partCount: Int
    let partBytes: Int
    let firstDelayMs: Int
    let pauseMs: Int

    /// Consecutive seeds take the front's writers in turn, and then the other profile.
    init(_ front: Front, seed: Int, _ dice: inout SeededRandom) {
      self.front = front
      writer = front.writers[seed % front.writers.count]
      profile = seed / front.writers.count % 2 == 0 ? .ethernet : .loopback
      isRelay = writer != .thread && dice.below(3) == 0
      hasAmpleTime = dice.below(2) == 0
      // The runtime waits half of its limit for the others, unless they close the connection.
      let isSeen: Bool = front == .connection && (writer == .task || writer == .actor)
      closes = dice.below(2) == 0 || front.isHTTP || hasAmpleTime && !isSeen
      // The whole answer fits into `writeQueueMax`, because some writers can't wait.
      partCount = [1, 5, 20][dice.below(3)]
      partBytes = [10, 1_000, 30_000][dice.below(3)]
      firstDelayMs = [0, 10, 60][dice.below(3)]
      pauseMs = [0, 1, 4][dice.below(3)]
    }

    func part(_ index: Int) -> [UInt8] {
      Array(repeating: UInt8(ascii: "a") + UInt8(index), count: partBytes)
    }

    func delayMs(before index: Int) -> Int { index == 0 ? firstDelayMs : pauseMs }

    var answer: [UInt8] { (0..<partCount).flatMap(part) }

    func produce(_ write: ([UInt8]) async throws -> Void) async throws {
      for index in 0..<partCount {
        let delay: Int = delayMs(before: index)
        if delay > 0 { try await Task.sleep(for: .milliseconds(delay)) }
        try await write(part(index))
      }
    }
  }

  /// A client as `async` code writes to it.
  fileprivate struct Outlet: Sendable {
    let write: @Sendable ([UInt8]) async throws -> Void
    let close: @Sendable () async -> Void
  }

  /// A client as any thread writes to it.
  fileprivate struct Handle: Sendable {
    let write: @Sendable ([UInt8]) -> Connection.WriteResult
    let close: @Sendable () -> Void

    var outlet: Outlet {
      Outlet(write: { if write($0) != .accepted { throw CancellationError() } }, close: close)
    }
  }

  /// An actor without a loop, which goes on with an answer after its caller has returned.
  private actor Clerk {
    func begin(_ server: DrawnServer, _ outlet: Outlet) -> Task<Void, any Error> {
      Task { try await server.answer(outlet) { try await self.write($0, to: outlet) } }
    }

    private func write(_ bytes: [UInt8], to outlet: Outlet) async throws {
      try await outlet.write(bytes)
    }
  }

  let plan: Plan
  /// The number of answers that the program has begun, and therefore owes.
  let begunCount: Guarded<Int> = .init(0)
  private let runtime: Runtime
  private let upstream: SocketAddress
  private let clerk: Clerk = Clerk()

  init(_ plan: Plan, in runtime: Runtime, upstream: SocketAddress) {
    self.plan = plan
    self.runtime = runtime
    self.upstream = upstream
  }

  func listen() async throws -> Listener {
    let address: SocketAddress = .init("127.0.0.1", 0)
    let server: HTTPServer
    switch plan.front {
    case .connection: return try await runtime.listen(on: address) { try await self.serve($0) }
    case .connectionHandler: return try await runtime.listen(on: address, handler: Callbacks(self))
    case .exchange, .webSocketHandler: server = HTTPServer(handler: HTTPCallbacks(self))
    case .stream: server = HTTPServer { _ in .stream { try await self.serve($0) } }
    case .webSocket: server = HTTPServer { _ in .webSocket { try await self.serve($0) } }
    }
    return try await runtime.listen(on: address, handler: server)
  }

  // MARK: Writers

  /// A failure ends the answer without a close, as in a program that doesn't expect one.
  private func answer(
    _ outlet: Outlet, by write: (@Sendable ([UInt8]) async throws -> Void)? = nil
  ) async throws {
    let write: @Sendable ([UInt8]) async throws -> Void = write ?? outlet.write
    if plan.isRelay {
      let source: AsyncConnection = try await runtime.connect(to: upstream)
      begunCount.with { $0 += 1 }
      for try await bytes in source.messages { try await write(bytes) }
    } else {
      begunCount.with { $0 += 1 }
      try await plan.produce(write)
    }
    if plan.closes { await outlet.close() }
  }

  private func answerOnThread(_ handle: Handle) {
    Thread.detachNewThread { [self] in
      begunCount.with { $0 += 1 }
      for index in 0..<plan.partCount {
        usleep(UInt32(plan.delayMs(before: index)) * 1_000)
        guard handle.write(plan.part(index)) == .accepted else { return }
      }
      if plan.closes { handle.close() }
    }
  }

  /// Answers from a callback, which can't wait.
  fileprivate func answerLater(_ handle: Handle) {
    switch plan.writer {
    case .thread: answerOnThread(handle)
    case .actor: Task { _ = await clerk.begin(self, handle.outlet) }
    case .ownTask, .asyncLet, .task: Task { try await answer(handle.outlet) }
    }
  }

  // MARK: Tasks of connections

  /// Answers the request, and reads on meanwhile. Only a writer gets a reference to the client.
  private func serve<Input: AsyncSequence>(
    _ input: Input, _ outlet: @autoclosure () -> Outlet, _ handle: @autoclosure () -> Handle
  ) async throws {
    if plan.writer == .ownTask { return try await answer(outlet()) }
    if plan.writer == .asyncLet {
      let outlet: Outlet = outlet()
      async let answered: Void = answer(outlet)
      for try await _ in input {}
      return try await answered
    }
    for try await _ in input {
      switch plan.writer {
      case .thread: answerOnThread(handle())
      case .actor: _ = await clerk.begin(self, outlet())
      case .ownTask, .asyncLet, .task: Task { [outlet = outlet()] in try await answer(outlet) }
      }
    }
  }

  private func serve(_ client: AsyncConnection) async throws {
    try await serve(client.messages, Self.outlet(client), Self.handle(client.connection))
  }

  private func serve(_ socket: AsyncWebSocket) async throws {
    try await serve(socket.messages, Self.outlet(socket), Self.handle(socket.socket))
  }

  /// A stream ends when its function returns, so that function awaits the writer.
  private func serve(_ body: HTTPBodyWriter) async throws {
    let outlet: Outlet = Outlet(write: { try await body.write($0) }, close: {})
    switch plan.writer {
    case .ownTask, .thread: try await answer(outlet)
    case .task: try await Task { try await answer(outlet) }.value
    case .actor: try await clerk.begin(self, outlet).value
    case .asyncLet:
      async let answered: Void = answer(outlet)
      try await answered
    }
  }

  private static func outlet(_ client: AsyncConnection) -> Outlet {
    Outlet(write: { try await client.write($0) }, close: { await client.close() })
  }

  private static func outlet(_ socket: AsyncWebSocket) -> Outlet {
    Outlet(write: { try await socket.send($0) }, close: { await socket.close() })
  }

  fileprivate static func handle(_ connection: Connection) -> Handle {
    Handle(write: { connection.write($0) }, close: { connection.close() })
  }

  fileprivate static func handle(_ socket: WebSocket) -> Handle {
    Handle(write: { socket.send($0) }, close: { socket.close() })
  }
}

private final class Callbacks: ConnectionHandler {
  private let server: DrawnServer

  init(_ server: DrawnServer) { self.server = server }

  func received(_ connection: Connection, _ bytes: RawSpan) {
    server.answerLater(DrawnServer.handle(connection))
  }
}

private final class HTTPCallbacks: HTTPHandler, WebSocketHandler {
  private let server: DrawnServer

  init(_ server: DrawnServer) { self.server = server }

  func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
    guard server.plan.front == .exchange else {
      exchange.upgrade(handler: self)
      return
    }
    exchange.begin(.ok)
    server.answerLater(
      .init(write: { exchange.write($0.span.bytes) }, close: { exchange.finish() }))
  }

  func received(_ socket: WebSocket, text: RawSpan) {
    server.answerLater(DrawnServer.handle(socket))
  }
}
