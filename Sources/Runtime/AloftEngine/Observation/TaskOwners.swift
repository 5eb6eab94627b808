import AloftAtomics

/// For which connection, worker or entity each of a loop's tasks works, across its suspensions.
/// The loop's tasks write, and the monitor reads while the loop stands still.
///
/// It is a direct-mapped cache by the task's address, which is also that of its jobs. A task whose
/// entry was overwritten is reported as `TaskCauses` has it.
package struct TaskOwners: ~Copyable {
  private static var runningIndex: Int { 2_048 }

  /// 1,024 pairs of a task and its owner, and then the job that the loop began last.
  private let words: WordBlock = .init(words: Self.runningIndex + 1)

  @inline(__always)
  private func index(of task: UInt) -> Int { Int((task &* 0x9E37_79B9_7F4A_7C15) &>> 54) &* 2 }

  /// `task` is a `CurrentTask.address`. A later claim replaces this one.
  @inline(__always)
  package func claim(_ task: UInt, for owner: LoopCall) {
    words.memory.storeRelaxed(index(of: task), task)
    words.memory.storeRelaxed(index(of: task) &+ 1, UInt(owner.word))
  }

  /// Before the task ends, because another one may get its address.
  package func release(_ task: UInt) {
    guard words.memory.loadRelaxed(index(of: task)) == task else { return }
    words.memory.storeRelaxed(index(of: task), 0)
  }

  @inline(__always)
  func noteRunning(_ job: UInt) { words.memory.storeRelaxed(Self.runningIndex, job) }

  /// Any thread: the loop's present call, with its owner if it is a task that has one.
  func resolve(_ call: LoopCall) -> LoopCall {
    let task: UInt = words.memory.loadRelaxed(Self.runningIndex) & ~ItemTag.mask
    guard call.isTask, words.memory.loadRelaxed(index(of: task)) == task else { return call }
    return LoopCall(taskCausedBy: UInt64(words.memory.loadRelaxed(index(of: task) &+ 1)))
  }
}
