import AloftAtomics
import AloftEngine
import AloftQueue
public import CAloft

// `aloft/queue.h` is the manual of all of these.

/// What an `aloft_queue` points to.
extension MessageQueue: OpaqueObject {
  package static var parameter: StaticString { "queue" }
}

@c @implementation
public func aloft_queue_create(
  _ options: UnsafePointer<aloft_queue_options>!, _ queue: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe MessageQueue.create(at: queue) {
    let given = unsafe try read(options, or: aloft_queue_options())
    guard given.flags == 0 else { throw AloftError.flags(given.flags) }
    var options = QueueOptions()
    if given.capacity != 0 { options.capacity = Int(clamping: given.capacity) }
    options.overflow = try readOverflow(given.overflow) == .refuse ? .refuse : .dropOldest
    return try MessageQueue(options)
  }
}

@c @implementation
public func aloft_queue_destroy(_ queue: OpaquePointer!) -> Int32 {
  unsafe MessageQueue.destroy(queue)
}

@c @implementation
public func aloft_queue_push(_ queue: OpaquePointer!, _ message: OpaquePointer!) -> Int32 {
  unsafe MessageQueue.ask(queue) { unsafe $0.push(try MessageBlock.of(message)).code }
}

@c @implementation
public func aloft_queue_pop(
  _ queue: OpaquePointer!, _ message: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe MessageQueue.ask(queue) { queue in
    guard let message = unsafe message else { throw AloftError.null("message") }
    var block: MessageBlock?
    let answer = queue.pop(&block, exactly: queue.isClosed)
    guard let block else { return answer == .closed ? ALOFT_ECLOSED : ALOFT_EAGAIN }
    unsafe message.pointee = unsafe block.pointer
    return ALOFT_OK
  }
}

@c @implementation
public func aloft_queue_pop_many(
  _ queue: OpaquePointer!, _ messages: UnsafeMutablePointer<OpaquePointer?>!, _ capacity: Int
) -> Int64 {
  unsafe MessageQueue.ask(queue) { queue in
    guard unsafe messages != nil || capacity == 0 else { throw AloftError.null("messages") }
    guard capacity >= 0 else {
      throw AloftError(
        ALOFT_EINVAL, "capacity must be at most \(Int.max), not \(UInt(bitPattern: capacity))")
    }
    var count = 0
    _ = queue.pop(limit: capacity) { message in
      unsafe messages[count] = unsafe message.take().pointer
      count += 1
    }
    guard count == 0, capacity > 0, queue.isClosed else { return count }
    // Nothing more comes, but a push may have been under way.
    var block: MessageBlock?
    let answer = queue.pop(&block, exactly: true)
    guard let block else { return answer == .closed ? ALOFT_ECLOSED : 0 }
    unsafe messages[0] = unsafe block.pointer
    return 1
  }
}

// MARK: Waiting

extension MessageQueue {
  /// Pushes `block`, or pops if it is nil. Returns what was popped, and the code.
  fileprivate func wait(
    _ block: MessageBlock?, _ timeout_ms: UInt32
  ) throws(AloftError) -> (MessageBlock?, Int) {
    try EventLoop.checkMayBlock(": use aloft_queue_feed")
    // That time is up, or that it is closed, is a matter of course: no message is made.
    switch wait(block, milliseconds: timeout_ms) {
    case .served(let popped): return (popped, ALOFT_OK)
    case .closed: return (nil, ALOFT_ECLOSED)
    case .cancelled, .timedOut, .again: return (nil, ALOFT_ETIMEDOUT)
    }
  }
}

@c @implementation
public func aloft_queue_push_within(
  _ queue: OpaquePointer!, _ message: OpaquePointer!, _ timeout_ms: UInt32
) -> Int32 {
  unsafe MessageQueue.ask(queue) { queue in
    let (_, code) = try queue.wait(unsafe try MessageBlock.of(message), timeout_ms)
    if code != ALOFT_OK { queue.countRefused() }
    return code
  }
}

@c @implementation
public func aloft_queue_pop_within(
  _ queue: OpaquePointer!, _ message: UnsafeMutablePointer<OpaquePointer?>!, _ timeout_ms: UInt32
) -> Int32 {
  unsafe MessageQueue.ask(queue) { queue in
    guard let message = unsafe message else { throw AloftError.null("message") }
    let (popped, code) = try queue.wait(nil, timeout_ms)
    if let popped { unsafe message.pointee = unsafe popped.pointer }
    return code
  }
}

@c @implementation
public func aloft_queue_feed(
  _ queue: OpaquePointer!, _ runtime: OpaquePointer!, _ loop: UInt32,
  _ on_message: aloft_queue_taker!, _ on_end: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe MessageQueue.with(queue) { queue in
    let target = unsafe try RuntimeHandle.of(runtime).loop(at: loop)
    let taker = unsafe try Callback(on_message, context, "on_message")
    let end = unsafe StatusPromise(on_end, context)
    let feed = QueueFeed(queue, on: target) { message in
      let block = message.take()
      unsafe taker.function(block.pointer, taker.context)
      MessageBlock.release(block)
    } ended: { ending in
      end.complete(ending == .loopEnded ? ALOFT_ESHUTDOWN : ALOFT_OK)
    }
    feed.begin()
  }
}

// MARK: The end and the figures

@c @implementation
public func aloft_queue_close(_ queue: OpaquePointer!) -> Int32 {
  unsafe MessageQueue.with(queue) { $0.close() }
}

@c @implementation
public func aloft_queue_statistics_get(
  _ queue: OpaquePointer!, _ statistics: UnsafeMutablePointer<aloft_queue_statistics>!
) -> Int32 {
  unsafe MessageQueue.with(queue) {
    unsafe try write(aloft_queue_statistics($0.statistics), to: statistics)
  }
}

extension aloft_queue_statistics {
  fileprivate init(_ counts: QueueStatistics) {
    self.init()
    accepted = counts.accepted
    delivered = counts.delivered
    refused = counts.refused
    dropped = counts.dropped
    depth = UInt64(counts.depth)
  }
}
