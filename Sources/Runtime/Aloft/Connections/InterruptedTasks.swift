import Synchronization

/// The tasks of `listen` whose input a shutdown or a drain has ended, with their clients. Any
/// thread may use it.
///
/// Such a task may have forwarded a part of its client's request to an upstream. When the error
/// makes the task release that upstream, an orderly end would pass the part off as the whole.
enum InterruptedTasks {
  private static let clients: Mutex<[UInt: Connection]> = .init([:])

  /// Records that a read of the task with this address is about to throw the shutdown's error.
  static func add(_ task: UInt, serving client: Connection) {
    clients.withLock { $0[task] = client }
  }

  /// Forgets a task that is ending.
  static func remove(_ task: UInt) { clients.withLock { $0[task] = nil } }

  /// The client of the task with this address, if its input has been interrupted.
  static func client(of task: UInt) -> Connection? { clients.withLock { $0[task] } }
}
