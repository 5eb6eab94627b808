internal import AloftAtomics
internal import AloftEngine

/// What is known of others who may answer the connection of a task that `listen` has started.
///
/// The error by which a shutdown ends that task's input cancels its child tasks, and lets its
/// `defer` blocks cancel or unregister other work. So the error is delayed while somebody else may
/// answer. Used on the connection's loop.
package struct TaskCompany {
  /// Valid only while that task runs.
  private var owner: ReferenceProbe?
  /// The moment of that task's last write.
  private var lastAnswer: OutputMark = .init()
  private var lastUse: Use = .ownWrite

  /// A use of the connection. A write is foreign unless that task makes it.
  private enum Use { case read, ownWrite, foreignWrite }

  /// Whether the last use was a foreign write. All writes on a connection of `connect` are foreign,
  /// so there it means that the peer hasn't answered the last output.
  var endsWithForeignWrite: Bool { lastUse == .foreignWrite }

  /// Any thread, in a task that reads: whether an error of its read may cancel other tasks.
  /// - Parameter root: the address of the task that was started for the connection.
  package static func wouldCancelTasks(below root: UInt) -> Bool {
    CurrentTask.address != root || hasChildTasks()
  }

  /// Called first in the connection's task, which holds one reference to `connection`.
  mutating func begin(_ connection: AsyncConnection) {
    owner = ReferenceProbe(connection)
  }

  @inline(__always)
  mutating func noteRead() { lastUse = .read }

  @inline(__always)
  mutating func noteWrite(byRoot: Bool, on loop: AloftEngine.EventLoop) {
    lastUse = byRoot ? .ownWrite : .foreignWrite
    lastAnswer = OutputMark(of: loop)
  }

  /// Whether the `AsyncConnection` has a second reference, as in another task or an actor. Its
  /// sequences and their iterators hold none.
  var isShared: Bool { owner?.isShared ?? false }

  /// Whether the task has left the last word to somebody else who is able to write.
  ///
  /// The handle of a named connection doesn't count. Those who write to names and groups are
  /// covered by the wait for a quiet runtime, or take a hold.
  func mayAnswer(_ id: ConnectionID, on loop: AloftEngine.EventLoop, isHandleTaken: Bool) -> Bool {
    if lastUse == .ownWrite, !lastAnswer.isFollowedByOutput(of: id, on: loop) { return false }
    return isShared || isHandleTaken && !loop.shutdown.isNamed(id)
  }
}

/// Whether the calling task is within the scope of an `async let`, or has a task group with tasks.
@_silgen_name("aloft__has_child_tasks")
private func hasChildTasks() -> Bool
