// The loop's tables are no sequences.
// swift-format-ignore-file: ReplaceForEachWithForLoop

import AloftAtomics
import AloftQueue

/// The answers that a loop's worker processes may still owe for the messages of one moment.
///
/// Nothing on a channel says which message an answer belongs to, or whether one follows. So a
/// process is waited for while it keeps answering, for the time of its stop at most.
final class ProcessAnswers: AnsweringWork {
  /// A process that has answered as often as it was asked may have several answers to a message.
  private static let pauseMsMax: UInt64 = 100

  private unowned let loop: EventLoop
  private let sinceMs: UInt64
  /// Each with the number of messages that it will have been given in its life.
  private var marks: [(worker: ProcessWorker, given: UInt64)] = []
  /// Those of them that are still waited for.
  private lazy var awaited: [(worker: ProcessWorker, given: UInt64)] = marks

  /// - Parameter sinceMs: the time from which a worker's limit counts.
  init(_ loop: EventLoop, sinceMs: UInt64) {
    self.loop = loop
    self.sinceMs = sinceMs
    unsafe loop.hot.pointee.mail.table.forEach { _, state in
      guard let worker = unsafe state.pointee.handler?.takeUnretainedValue() as? ProcessWorker
      else { return }
      marks.append((worker, unsafe worker.traffic.given + UInt64(state.pointee.queue.load)))
    }
  }

  func countUnfinished() -> Int {
    let nowMs: UInt64 = loop.nowMs
    awaited.removeAll { nowMs >= deadlineMs(of: $0.worker, given: $0.given) }
    return awaited.count
  }

  func countOwedAnswers() -> UInt64 {
    marks.reduce(0) { $0 + $1.given.saturatingMinus($1.worker.traffic.answered) }
  }

  private func deadlineMs(of worker: ProcessWorker, given: UInt64) -> UInt64 {
    let traffic: ProcessTraffic = worker.traffic
    // Later messages don't prolong the wait.
    let askedMs: UInt64 = min(traffic.givenMs, sinceMs)
    if traffic.answered < given {
      let quietMs: UInt64 = max(askedMs, traffic.heardMs) + MailboxBacklog.stallMs
      return min(quietMs, sinceMs + worker.stopLimitMs)
    }
    guard traffic.given == given, given > 0 else { return 0 }
    return min(traffic.heardMs + Self.pauseMsMax, askedMs + worker.stopLimitMs)
  }
}

/// What has passed between a worker and its processes. Times are the loop's milliseconds.
struct ProcessTraffic {
  private(set) var given: UInt64 = 0
  /// Never more than were given.
  private(set) var answered: UInt64 = 0
  private(set) var givenMs: UInt64 = 0
  private(set) var heardMs: UInt64 = 0

  mutating func noteGiven(nowMs: UInt64) {
    given += 1
    givenMs = nowMs
  }

  mutating func noteHeard(nowMs: UInt64) {
    answered = min(answered + 1, given)
    heardMs = nowMs
  }
}
