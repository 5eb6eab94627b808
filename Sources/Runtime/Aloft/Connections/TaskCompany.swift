internal import AloftAtomics

/// Whether other tasks may be at work for the connection that the calling task reads.
///
/// The error that ends an iteration cancels those, with the answers that they await. Nothing shows
/// what they are doing, so a shutdown delays that error for half of its limit.
enum TaskCompany {
  /// The task is within `withConnection`, whose other direction may be an `async let`.
  @TaskLocal static var isRelaying: Bool = false

  /// - Parameter root: the address of the task that `listen` has started for the connection.
  static func exists(below root: UInt) -> Bool {
    CurrentTask.address != root || isRelaying || isWithinTaskGroup()
  }
}

/// A part of Swift's ABI since 5.5, which programs reach through the inlined check of task-local
/// values. No public call tells the same.
@_silgen_name("swift_task_hasTaskGroupStatusRecord")
private func isWithinTaskGroup() -> Bool
