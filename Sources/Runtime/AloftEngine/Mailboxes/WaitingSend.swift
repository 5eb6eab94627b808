import AloftAtomics
import AloftQueue

/// The result of a send that may wait.
package enum WaitOutcome: Hashable, Sendable {
  case accepted
  /// The mailbox had no capacity in time.
  case timedOut
  /// The mailbox has ended, or never existed.
  case closed
  /// The message exceeds the limit of the link to the mailbox's node.
  case tooLarge
}

/// A message that waits for a full mailbox. If an ending loop releases it, the result is `closed`.
final class WaitingSend: @unchecked Sendable {
  // @unchecked: it is handed from thread to thread, and only its present owner uses it.
  /// The mailbox that must have capacity, and the recipient, which may be on another node.
  let id: MailboxID
  let target: MailboxID
  /// Nil for a caller that only waits for capacity.
  let block: MessageBlock?
  let priority: UInt8
  /// The first tick at which it is too late.
  let deadline: UInt64
  /// The sender has already got `accepted`. The message waits only so that it overtakes no other.
  var isAccepted: Bool = false
  private var completion: ((WaitOutcome) -> Void)?

  init(
    _ block: MessageBlock?, to id: MailboxID, for target: MailboxID, priority: UInt8,
    deadline: UInt64, _ completion: @escaping @Sendable (WaitOutcome) -> Void
  ) {
    (self.id, self.target, self.block) = (id, target, block)
    (self.priority, self.deadline, self.completion) = (priority, deadline, completion)
  }

  convenience init(
    accepted block: MessageBlock, to id: MailboxID, for target: MailboxID, _ priority: UInt8
  ) {
    self.init(block, to: id, for: target, priority: priority, deadline: .max) { _ in }
    isAccepted = true
  }

  deinit { finish(.closed) }

  /// Whether the message belongs to a call that has ended before it was accepted.
  var isWithdrawn: Bool { !isAccepted && block?.ticket?.isAwaited == false }

  func finish(_ outcome: WaitOutcome) {
    guard let completion = completion.take() else { return }
    if outcome != .accepted, let block { MessageBlock.release(block) }
    completion(outcome)
  }
}

/// The sends that wait for one mailbox, oldest first.
final class WaitingSendQueue {
  private var sends: FIFO<WaitingSend?> = .init()
  /// No deadline in the queue is earlier than this tick.
  private(set) var nextDeadline: UInt64 = .max
  var timer: (id: TimerID, due: UInt64)?

  var isEmpty: Bool { sends.isEmpty }

  func append(_ send: WaitingSend) {
    sends.append(send)
    nextDeadline = min(nextDeadline, send.deadline)
  }

  func popFirst() -> WaitingSend? {
    guard !isEmpty else { return nil }
    let first: WaitingSend? = sends[sends.startIndex].take()
    sends.next()
    sends.compact(above: 64)
    if isEmpty { nextDeadline = .max }
    return first
  }

  /// Removes and returns the sends whose deadlines have passed.
  func removeExpired(at tick: UInt64) -> [WaitingSend] {
    guard nextDeadline <= tick else { return [] }
    let all: [WaitingSend] = exchange(&sends, with: .init()).compactMap { $0 }
    nextDeadline = .max
    for send in all where send.deadline > tick { append(send) }
    return all.filter { $0.deadline <= tick }
  }
}
