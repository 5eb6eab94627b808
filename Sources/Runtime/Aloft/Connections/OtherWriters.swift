internal import AloftAtomics
internal import AloftEngine
internal import Synchronization

/// Finds out whether anybody besides a connection's own task is able to write to that connection.
///
/// When a shutdown ends the task's input, the task returns. That cancels its child tasks, and lets
/// its `defer` blocks cancel or unregister other work. Only the program knows whether such work
/// owes the peer an answer, so the end of the input is delayed for as long as it can write.
package struct OtherWriters: ~Copyable, Sendable {
  /// The address of the connection's task, or 0 before it has started.
  private let task: Atomic<UInt> = .init(0)
  /// The address of the object through which `async` code writes, or 0 unless that task holds it.
  private let object: Atomic<UInt> = .init(0)
  private let isHandleTaken: Atomic<Bool> = .init(false)

  /// Nothing announces the end of a child task or of a reference, so they are polled. This returns
  /// the next pause, which grows because many connections may wait.
  package static func pauseMs(after waitedMs: UInt64) -> UInt64 { min(max(5, waitedMs / 4), 1_000) }

  /// No task has started yet.
  package init() {}

  /// The address of the connection's task, or 0 before it has started. Any thread may read it.
  package var ownTask: UInt { task.load(ordering: .relaxed) }

  /// Called first in the connection's task, which holds exactly one reference to `writer`.
  package func begin(through writer: AnyObject) {
    task.store(CurrentTask.address, ordering: .relaxed)
    object.store(UInt(bitPattern: ObjectIdentifier(writer)), ordering: .releasing)
  }

  /// Called on the connection's loop, before its task releases that reference.
  package func end() { object.store(0, ordering: .relaxed) }

  /// Records that the program has a handle. A handle is a plain value that any thread can copy, so
  /// nothing shows when its last user is gone. Any thread may call this.
  package func noteHandle() { isHandleTaken.store(true, ordering: .relaxed) }

  /// Called in a task that reads: whether the end of its input may cancel other tasks.
  package var endWouldCancelTasks: Bool { CurrentTask.address != ownTask || hasChildTasks() }

  /// On the connection's loop: whether the program has a handle or a second reference.
  package var exist: Bool {
    // The references come first, because their last holder may take a handle before it lets go.
    if isShared { return true }
    atomicMemoryFence(ordering: .acquiring)
    return hasHandle
  }

  /// Whether the program has a handle.
  package var hasHandle: Bool { isHandleTaken.load(ordering: .relaxed) }

  /// On the connection's loop: whether the object has a second reference, as in another task or an
  /// actor. Its sequences and their iterators hold none.
  private var isShared: Bool {
    guard let address = unsafe UnsafeRawPointer(bitPattern: object.load(ordering: .acquiring))
    else { return false }
    var reference: Unmanaged<AnyObject> = unsafe .fromOpaque(address)
    // Checked in place, because a strong copy would itself be a second reference.
    return unsafe withUnsafeMutablePointer(to: &reference) { slot in
      unsafe !isKnownUniquelyReferenced(
        &UnsafeMutableRawPointer(slot).assumingMemoryBound(to: AnyObject.self).pointee)
    }
  }
}

/// Whether the calling task is within the scope of an `async let`, or has a task group with tasks.
@_silgen_name("aloft__has_child_tasks")
private func hasChildTasks() -> Bool
