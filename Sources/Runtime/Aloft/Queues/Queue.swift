internal import AloftEngine
public import AloftQueue

/// A bounded queue of messages between any threads and tasks.
///
/// ```swift
/// let queue = try Queue(.init(capacity: 1_024))
/// Task {
///   while let message = try await queue.pop() { handle(message) }   // nil: closed and empty
/// }
/// try await queue.push(Message(copying: bytes), within: .milliseconds(5))
/// if queue.tryPush(Message(copying: bytes)) != .accepted { … }      // from any thread
/// queue.close()
/// ```
/// **Order**: the messages of one producer stay in order. Waiting tasks are served in order of
/// arrival, both for messages and for room; `tryPop` and `tryPush` don't wait and may overtake
/// them. **Threads**: all calls may be made from any thread or task. `tryPush` and `tryPop` neither
/// block nor allocate, and take no lock unless a task waits at the other end. **Complexity**:
/// constant (Vyukov's bounded ring, 2010). **Ownership**: the queue owns the messages inside, and
/// releases them when it is released.
public final class Queue: Sendable {
  /// Limits of a queue.
  public typealias Options = QueueOptions

  let core: MessageQueue

  /// - Throws: `invalidOption` for an option outside its range.
  public init(_ options: Options = .init()) throws(AloftError) { core = try MessageQueue(options) }

  // MARK: Without waiting

  /// Pushes a message; one that isn't accepted is released. Any thread.
  public func tryPush(_ message: consuming Message) -> SendResult {
    let block = message.take()
    let result = core.push(block)
    if result != .accepted { MessageBlock.release(block) }
    return result
  }

  /// Pushes the message and sets the variable to nil. A message that isn't accepted stays there.
  /// Any thread.
  public func tryPush(offering message: inout Message?) -> SendResult {
    guard let block = message.take()?.take() else { return .accepted }
    let result = core.push(block)
    if result != .accepted { message = Message(adopting: block) }
    return result
  }

  /// Pushes a copy of `bytes`. Any thread.
  public func tryPush(_ bytes: [UInt8]) -> SendResult { tryPush(Message(copying: bytes)) }

  /// Pushes a text, as UTF-8. Any thread.
  public func tryPush(_ text: String) -> SendResult { tryPush(Message(copying: text)) }

  /// Takes the oldest message; nil when there is none, or when the next one is being pushed at this
  /// moment. Any thread.
  public func tryPop() -> Message? {
    var block: MessageBlock?
    _ = core.pop(&block, exactly: false)
    return block.map { Message(adopting: $0) }
  }

  /// Takes up to `limit` messages at once, oldest first, and returns their number. Any thread.
  public func tryPop(limit: Int, _ body: (consuming Message) -> Void) -> Int {
    core.pop(limit: limit, body)
  }

  // MARK: The end and the figures

  /// Closes the queue: pushes are refused from now on, including those that wait. The messages
  /// inside can still be popped; after that, pops return nil. Any thread; idempotent.
  ///
  /// - Parameter drain: if false, the messages inside are released instead.
  public func close(drain: Bool = true) {
    core.close()
    if drain { return }
    while let message = tryPop() { _ = consume message }
  }

  /// Whether `close` was called, so that pushes are refused.
  public var isClosed: Bool { core.isClosed }
  /// The number of messages that fit: the requested capacity, rounded up to a power of two.
  public var capacity: Int { core.capacity }
  /// The recent number of messages inside.
  public var count: Int { core.statistics.depth }

  /// Exact counts; see `QueueStatistics`. The age of the oldest message isn't among them, because
  /// reading a message inside would race with the thread that pops it.
  public var statistics: QueueStatistics { core.statistics }
  /// The numbers of tasks that wait for a message, and for room.
  public var tasksWaiting: (forMessage: Int, forRoom: Int) { core.waitingCounts }
}
