import AloftAtomics
package import AloftQueue
import Synchronization

/// Takes the messages of a queue on an event loop, with neither a thread nor a task in between:
/// whoever pushes to the empty queue hands the message to the loop.
///
/// It lives until the queue is closed and empty, until it is cancelled, or as long as its loop.
package final class QueueFeed: @unchecked Sendable {
  // @unchecked: what changes does so on the loop's thread, but for the flag.
  package typealias Body = (consuming Message) -> Void

  /// How a feed came to its end.
  package enum Ending: Sendable { case closed, cancelled, loopEnded }

  private let loop: EventLoop
  private let queue: MessageQueue
  private let body: Body
  private var ended: ((Ending) -> Void)?
  private let isCancelled = Atomic<Bool>(false)
  private var waiter: QueueWaiter?

  package init(
    _ queue: MessageQueue, on loop: EventLoop, _ body: @escaping Body,
    ended: @escaping (Ending) -> Void
  ) {
    self.queue = queue
    self.loop = loop
    self.body = body
    self.ended = ended
  }

  deinit { ended?(.loopEnded) }

  /// Any thread, once.
  package func begin() {
    loop.executeUnrefused { [self] in
      let watch = EndWatch(
        isMoot: { [weak self] in self == nil }, { [weak self] _ in self?.loopEnded() })
      loop.workers.ends.add(watch, endOf: loop)
      serve()
    }
  }

  private func serveLater() { loop.executeUnrefused { [self] in serve() } }

  /// On the loop's thread, after its last turn: the queue must hand it no more messages.
  private func loopEnded() {
    if let waiter { queue.leave(waiter, .cancelled) }
    waiter = nil
    end(.loopEnded)
  }

  /// Any thread that holds the loop: no message is taken from here on, but one that a thread has
  /// handed over already.
  package func cancel() {
    isCancelled.store(true, ordering: .releasing)
    loop.executeUnrefused { [self] in if let waiter { queue.leave(waiter, .cancelled) } }
  }

  private func end(_ ending: Ending) {
    let tell = ended
    ended = nil
    tell?(ending)
  }

  private func serve() {
    guard !isCancelled.load(ordering: .acquiring) else { return end(.cancelled) }
    // As many as a mailbox would get: the job's end reads the clock.
    let limit: Int = loop.scheduler.pace
    let taken: Int = queue.pop(limit: limit, body)
    loop.scheduler.count(calls: taken)
    if taken > 0 { loop.scheduler.noteStep() }
    if taken == limit { return serveLater() }
    let waiter = Waiter(self)
    self.waiter = waiter
    if let outcome = queue.enter(waiter) { told(outcome) }
  }

  /// On the loop.
  fileprivate func told(_ outcome: QueueWaiter.Outcome) {
    waiter = nil
    switch outcome {
    case .served(let block):
      loop.scheduler.noteStep()
      if let block { body(Message(adopting: block)) }
      serve()
    case .again, .timedOut: serveLater()
    case .closed: end(.closed)
    case .cancelled: end(.cancelled)
    }
  }

  private final class Waiter: QueueWaiter, @unchecked Sendable {
    // @unchecked: immutable.
    private let feed: QueueFeed

    init(_ feed: QueueFeed) {
      self.feed = feed
      super.init(nil)
    }

    override func resume(_ outcome: Outcome) {
      let handed = Handed(outcome, to: feed.loop)
      let feed = feed
      feed.loop.executeUnrefused { feed.told(handed.take()) }
    }
  }

  /// A message on its way to the loop, which may end before it comes there.
  private final class Handed: @unchecked Sendable {
    // @unchecked: handed from one thread to another.
    private var outcome: QueueWaiter.Outcome?
    private let loop: EventLoop

    init(_ outcome: QueueWaiter.Outcome, to loop: EventLoop) {
      self.outcome = outcome
      self.loop = loop
    }

    deinit {
      guard case .served(let block?)? = outcome else { return }
      MessageBlock.release(block)
      loop.mailStatistics.deadLetters.wrappingAdd(1, ordering: .relaxed)
      loop.uncaught?.report(
        .delivery, of: nil, named: nil, DroppedMessages(count: 1, cause: .feedEnded))
    }

    func take() -> QueueWaiter.Outcome {
      defer { outcome = nil }
      return outcome ?? .again
    }
  }
}
