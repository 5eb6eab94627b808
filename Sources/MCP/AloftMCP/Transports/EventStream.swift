internal import Aloft
internal import AloftHTTP
internal import Synchronization

/// Where the events of a stream without an end come from. All but `begin`'s closure is called on
/// the connection's event loop.
protocol EventSource: Sendable {
  /// Has `wake` called, on any thread, when there may be something new.
  func begin(_ wake: @escaping @Sendable () -> Void)
  /// The next event as it is sent; nil if there is none yet.
  mutating func next() -> [UInt8]?
  /// Whether no event will follow those that are there.
  var isOver: Bool { get }
  /// The server is shut down. Returns whether there is a last word to be sent.
  func drain() -> Bool
  /// The stream has ended, or has never begun.
  func end()
}

/// A comment, which clients ignore.
private let signOfLife = Array(":\n\n".utf8)

/// An answer that is a stream of events. It needs no task, so that a quiet one takes little memory.
final class EventStream<Source: EventSource>: HTTPPushedBody, Wakeable, @unchecked Sendable {
  // @unchecked: what changes is touched on the connection's event loop alone, or in `write(to:)`.
  private var source: Source
  /// An event that found no room.
  private var unsent: [UInt8]?
  private let keepAlive: Duration
  private var alive: Pulse.Beat?
  /// From the beginning to the end.
  private var exchange: HTTPExchange?
  /// Set before anybody else can see the stream.
  private var wakes: WakeList?
  /// A look at the source is under way to the loop.
  private let isAwake = Atomic(false)
  private let isSignDue = Atomic(false)
  private var isOver = false

  init(_ source: Source, keepAlive: Duration) {
    self.source = source
    self.keepAlive = keepAlive
  }

  // Also for a client that had gone before its answer began.
  deinit { if !isOver { source.end() } }

  func writable(_ exchange: HTTPExchange) {
    if alive == nil { begin(exchange) }
    sendEvents(exchange)
  }

  func draining(_ exchange: HTTPExchange) {
    if source.drain() { sendEvents(exchange) } else { finish(exchange) }
  }

  func closed() { if !isOver { end() } }

  func write(to write: ([UInt8]) async throws -> Void) async throws {
    let news: Feed<Void> = Feed(keepsNewest: true)
    source.begin { news.send(()) }
    alive = Pulse.every(keepAlive) { [self] in
      isSignDue.store(true, ordering: .releasing)
      news.send(())
    }
    defer { end() }
    // Some servers send the head only with the first part.
    try await write(signOfLife)
    repeat {
      while let event = source.next() { try await write(event) }
      if source.isOver { return }
      if isSignDue.exchange(false, ordering: .acquiringAndReleasing) { try await write(signOfLife) }
    } while await news.next() != nil
  }

  private func begin(_ exchange: HTTPExchange) {
    self.exchange = exchange
    wakes = WakeList.of(exchange.eventLoop)
    // The source forgets it at the end, and the stream with it.
    source.begin { [self] in wake() }
    alive = Pulse.every(keepAlive) { [self] in
      isSignDue.store(true, ordering: .releasing)
      wake()
    }
  }

  /// Any thread.
  private func wake() {
    if !isAwake.exchange(true, ordering: .acquiringAndReleasing) { wakes?.add(self) }
  }

  func awake() {
    isAwake.store(false, ordering: .releasing)
    if let exchange, !isOver { sendEvents(exchange) }
  }

  private func sendEvents(_ exchange: HTTPExchange) {
    var isSignDue = isSignDue.exchange(false, ordering: .acquiringAndReleasing)
    while !isOver, let event = unsent ?? source.next() {
      // A client that is behind needs no sign of life.
      isSignDue = false
      unsent = event
      guard unsafe exchange.write(event.span.bytes) == .accepted else { return }
      unsent = nil
    }
    if isOver { return }
    if source.isOver { return finish(exchange) }
    if isSignDue { _ = unsafe exchange.write(signOfLife.span.bytes) }
  }

  private func finish(_ exchange: HTTPExchange) {
    guard !isOver else { return }
    end()
    exchange.finish()
  }

  private func end() {
    isOver = true
    exchange = nil
    alive?.cancel()
    source.end()
  }
}
