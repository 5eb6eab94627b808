internal import AloftNode

/// Pulls a task's events from its history as a client takes them, and goes on after an outage.
final class TaskEventReader<Element: Sendable>: @unchecked Sendable {
  // @unchecked: only the one task that iterates its stream uses it.

  /// What an event with that number becomes.
  typealias Transform = (TaskEvent, UInt64) async throws -> [Element]

  private let session: Session
  private let transform: Transform
  private var events: AsyncThrowingStream<Session.Event, any Error>.Iterator?
  private var position: UInt64
  private var ready: ArraySlice<Element>
  private var isOver: Bool = false

  /// - Parameter first: elements before those of the events.
  init(
    _ session: Session, from position: UInt64, first: [Element] = [],
    transform: @escaping Transform
  ) async throws {
    self.session = session
    self.position = position
    self.transform = transform
    ready = first[...]
    events = try await session.subscribe(from: position).makeAsyncIterator()
  }

  /// Ends with the task, its session or the node.
  var stream: AsyncStream<Element> { AsyncStream { try? await self.next() } }

  private func next() async throws -> Element? {
    while ready.isEmpty, !isOver {
      do {
        try await read()
      } catch let failure as SessionFailure where failure.isPassing || failure.code == .limit {
        events = nil
        guard await session.sessions.statistics() != nil else { return nil }
        try await Task.sleep(for: ClusterTasks.pause)
      }
    }
    return ready.popFirst()
  }

  private func read() async throws {
    if events == nil { events = try await session.subscribe(from: position).makeAsyncIterator() }
    guard let published = try await events?.next() else { throw CancellationError() }
    if let event = TaskEvent(published.bytes) {
      ready = try await transform(event, published.number)[...]
      isOver = event.kind == .end
    }
    position = published.number + 1
  }
}
