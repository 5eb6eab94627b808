// The loop's tables are no sequences.
// swift-format-ignore-file: ReplaceForEachWithForLoop

import AloftAtomics
import AloftQueue

/// The worker processes of a loop that may still answer the messages of one moment.
///
/// Nothing on a channel says which message an answer belongs to, or whether one follows. So a
/// process is waited for while it has unread input or goes on talking, for the time of its stop at
/// most. Only one that the shutdown's limit has hurried may owe answers.
final class ProcessAnswers: AnsweringWork {
  private struct Mark {
    let worker: ProcessWorker
    /// The number of messages that it will have been given in its life.
    let given: UInt64
    /// When it was last seen with some of these unread.
    var unreadMs: UInt64
    var hasReadAll: Bool = false
  }

  /// The silence of a process that names none, once it has sent as many messages as it has got.
  private static let pauseMsMax: UInt64 = 100

  private unowned let loop: EventLoop
  private let sinceMs: UInt64
  private var marks: [Mark] = []
  /// Those that the limit has left less than one silence since they had unread messages.
  private var hurried: [Mark] = []

  /// - Parameter sinceMs: the time from which a worker's limit counts.
  init(_ loop: EventLoop, sinceMs: UInt64) {
    self.loop = loop
    self.sinceMs = sinceMs
    unsafe loop.hot.pointee.mail.table.forEach { _, state in
      guard let worker = unsafe state.pointee.handler?.takeUnretainedValue() as? ProcessWorker
      else { return }
      let given: UInt64 = unsafe worker.traffic.given + UInt64(state.pointee.queue.load)
      guard given > 0, worker.answerSilenceMs != 0 else { return }
      let askedMs: UInt64 = given > worker.traffic.given ? .max : worker.traffic.givenMs
      marks.append(Mark(worker: worker, given: given, unreadMs: min(askedMs, sinceMs)))
    }
  }

  func countUnfinished() -> Int {
    let nowMs: UInt64 = loop.nowMs
    for index in marks.indices where !marks[index].hasReadAll {
      let worker: ProcessWorker = marks[index].worker
      if worker.hasUnreadInput {
        marks[index].unreadMs = nowMs
      } else {
        marks[index].hasReadAll = worker.traffic.given >= marks[index].given
      }
    }
    if nowMs >= loop.shutdown.lastWordsMs {
      hurried += exchange(&marks, with: []).filter {
        nowMs < $0.unreadMs + ($0.worker.answerSilenceMs ?? MailboxBacklog.stallMs)
      }
    }
    marks.removeAll { nowMs >= deadlineMs(of: $0) }
    return marks.count
  }

  func countOwedAnswers() -> UInt64 {
    hurried.reduce(0) { $0 + $1.given.saturatingMinus($1.worker.traffic.answered) }
  }

  private func deadlineMs(of mark: Mark) -> UInt64 {
    let (worker, traffic): (ProcessWorker, ProcessTraffic) = (mark.worker, mark.worker.traffic)
    // Steady traffic or signs of life leave no silence, and endless work must not delay a shutdown.
    let hasKeptUp: Bool = traffic.answered >= mark.given
    if hasKeptUp, traffic.given > mark.given { return 0 }
    let fromMs: UInt64 = hasKeptUp && mark.hasReadAll ? min(traffic.givenMs, sinceMs) : sinceMs
    let silenceMs: UInt64 =
      worker.answerSilenceMs ?? (hasKeptUp ? Self.pauseMsMax : MailboxBacklog.stallMs)
    return min(max(mark.unreadMs, traffic.heardMs) + silenceMs, fromMs + worker.stopLimitMs)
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
