internal import Synchronization

/// Values for one task that waits for them: what `AsyncStream` does, at a fraction of its cost in
/// time and memory, for calls that come by the ten thousand and streams that are quiet for hours.
package final class Feed<Element: Sendable>: Sendable {
  @safe
  private struct State {
    /// A slice, whose first value can be removed without moving the others.
    var values: ArraySlice<Element> = []
    var waiter: UnsafeContinuation<Element?, Never>?
    /// About the bytes of the droppable ones among the values.
    var backlog: Int = 0
    var isOver = false
    var observer: (@Sendable () -> Void)?
  }

  private let state = Mutex(State())
  /// A value takes the place of one that nobody has taken yet, and an observer alone gets none.
  private let keepsNewest: Bool

  package init(keepsNewest: Bool = false) { self.keepsNewest = keepsNewest }

  /// Calls `observer` for each value, which ``poll()`` returns then, and at the end.
  func observe(_ observer: @escaping @Sendable () -> Void) {
    state.withLock { $0.observer = observer }
  }

  func stopObserving() { state.withLock { $0.observer = nil } }

  /// Whether there is an end to the feed.
  var isOver: Bool { state.withLock { $0.isOver } }

  /// - Parameter isSaidBy: whether a value that nobody has taken yet says the same. Then this one
  ///   isn't needed.
  /// - Parameter droppableBytes: the size of a value that is left out if the reader is far behind.
  package func send(
    _ value: Element, droppableBytes: Int = 0, unless isSaidBy: ((Element) -> Bool)? = nil
  ) {
    let (waiter, observer) = unsafe state.withLock {
      state -> (UnsafeContinuation<Element?, Never>?, (@Sendable () -> Void)?) in
      if state.isOver { return (nil, nil) }
      if let waiter = unsafe state.waiter {
        unsafe state.waiter = nil
        return unsafe (waiter, nil)
      }
      if keepsNewest {
        if state.observer != nil { return (nil, state.observer) }
        state.values.removeAll(keepingCapacity: true)
      }
      if let isSaidBy, state.values.contains(where: isSaidBy) { return (nil, nil) }
      if droppableBytes > 0, state.backlog > EventLog.backlogMax { return (nil, nil) }
      state.backlog += droppableBytes
      state.values.append(value)
      return (nil, state.observer)
    }
    unsafe waiter?.resume(returning: value)
    observer?()
  }

  /// Makes a value the next one again.
  func putBack(_ value: Element) { state.withLock { $0.values.insert(value, at: 0) } }

  /// Ends the feed, behind the values that are there.
  func finish() {
    let (waiter, observer) = unsafe state.withLock { state in
      state.isOver = true
      defer { unsafe state.waiter = nil }
      return unsafe (state.waiter, state.observer)
    }
    unsafe waiter?.resume(returning: nil)
    observer?()
  }

  /// The next value, if it is there.
  package func poll() -> Element? {
    state.withLock { state in
      guard let first = state.values.first else { return nil }
      state.backlog -= state.backlog / state.values.count
      // An empty list needs no memory.
      if state.values.count == 1 { state.values = [] } else { state.values.removeFirst() }
      return first
    }
  }

  /// The next value; nil at the end. Ends the feed when the task is cancelled.
  func next() async -> Element? {
    if let value = poll() { return value }
    return await withTaskCancellationHandler {
      await unsafe withUnsafeContinuation { continuation in
        let value: Element?? = state.withLock { state in
          if !state.values.isEmpty {
            state.backlog -= state.backlog / state.values.count
            return state.values.removeFirst()
          }
          if state.isOver { return .some(nil) }
          unsafe state.waiter = continuation
          return nil
        }
        if let value { unsafe continuation.resume(returning: value) }
      }
    } onCancel: {
      finish()
    }
  }
}
