import AloftAtomics

/// Which call has started or resumed each task that waits among a loop's jobs, so that a task which
/// blocks is reported with its connection or mailbox. Used on the loop's thread.
///
/// It is a direct-mapped cache: a task whose entry was overwritten is reported without a subject.
struct TaskCauses: ~Copyable {
  /// 512 pairs of a job's word and its cause.
  private let words: WordBlock = .init(words: 1_024)

  @inline(__always)
  private func index(of job: UInt) -> Int { Int((job &* 0x9E37_79B9_7F4A_7C15) &>> 55) &* 2 }

  /// Tasks wake each other for many reasons, so a cause isn't passed on from one to the next.
  @inline(__always)
  func note(_ job: UInt, causedBy call: LoopCall) {
    guard call.isOfConnectionOrMailbox else { return }
    words.memory.storeRelaxed(index(of: job), job)
    words.memory.storeRelaxed(index(of: job) &+ 1, UInt(call.word))
  }

  /// The call as which the job runs.
  @inline(__always)
  func take(_ job: UInt) -> LoopCall {
    guard words.memory.loadRelaxed(index(of: job)) == job else { return LoopCall(taskCausedBy: 0) }
    words.memory.storeRelaxed(index(of: job), 0)
    return LoopCall(taskCausedBy: UInt64(words.memory.loadRelaxed(index(of: job) &+ 1)))
  }
}
