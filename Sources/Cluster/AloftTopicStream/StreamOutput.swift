import Aloft
import AloftAtomics
import AloftEngine
import AloftHTTP
import AloftHTTPCodec

/// Where an event stream goes. Used on one event loop.
protocol StreamOutput: SendableMetatype {
  /// Sends the head; false if nobody takes it.
  func begin(_ fields: HTTPFields) -> Bool
  /// Sends all or nothing.
  func send(_ bytes: [UInt8]) -> Bool
  func finish()
  /// Answers with an error instead of a stream.
  func refuse(_ error: HTTPError)
}

extension HTTPExchange: StreamOutput {
  func begin(_ fields: HTTPFields) -> Bool { begin(.ok, fields) }
  func send(_ bytes: [UInt8]) -> Bool { unsafe write(bytes.span.bytes) == .accepted }
  func refuse(_ error: HTTPError) { respond(HTTPResponse(error)) }
}

/// Hands one part at a time to a task, which writes to another server's connection.
final class RelayedOutput: StreamOutput, @unchecked Sendable {
  // @unchecked: all but `execute` is used on the loop only.
  typealias Sink = AsyncThrowingStream<[UInt8], any Error>.Continuation

  private static let keepAliveMs: UInt32 = 15_000

  var isFull: Bool = false
  private let sink: Sink
  private let loop: AloftEngine.EventLoop
  private var timer: TimerID?

  init(_ sink: Sink, on loop: AloftEngine.EventLoop) {
    self.sink = sink
    self.loop = loop
  }

  /// Runs `body` on the loop; if that has ended, so does the stream.
  func execute(_ body: @escaping @Sendable () -> Void) {
    let hasRun = Promise<Bool>(ended: false) { [sink] in if !$0 { sink.finish() } }
    loop.executeUnrefused {
      body()
      hasRun.complete(true)
    }
  }

  func begin(_ fields: HTTPFields) -> Bool {
    let end = Promise<Void>(ended: ()) { [sink] in sink.finish() }
    timer = loop.timers.start(afterMilliseconds: UInt64(Self.keepAliveMs), period: Self.keepAliveMs)
    {
      // The loop releases its timers when it ends.
      withExtendedLifetime(end) { _ = self.send(Array(":\n\n".utf8)) }
    }
    return true
  }

  func send(_ bytes: [UInt8]) -> Bool {
    guard !isFull else { return false }
    isFull = true
    sink.yield(bytes)
    return true
  }

  func finish() {
    if let timer = timer.take() { loop.timers.cancel(timer) }
    sink.finish()
  }

  func refuse(_ error: HTTPError) { sink.finish(throwing: error) }
}
