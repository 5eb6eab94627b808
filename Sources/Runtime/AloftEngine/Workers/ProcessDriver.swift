/// What a driver that can start processes offers beside `Driver`. On the loop's thread.
package protocol ProcessDriver: Driver {
  /// Blocks until the process has become its program, or failed to: some 0.5 ms. An `exited` event
  /// with the tag follows a success.
  func startProcess(_ program: ProcessProgram, tag: UInt64) -> DriverResult<StartedProcess>
  /// 0, or a negative errno value: `-ESRCH` when it has ended.
  func signalProcess(_ handle: UInt, _ number: Int32) -> Int32
  /// The same for all of its group, also when it has ended itself. From then on they are not killed
  /// with its end, but by `freeProcess`.
  func signalGroup(_ handle: UInt, _ number: Int32) -> Int32
  /// The number of bytes in its channel that it hasn't read; 0 after `takeUnread`.
  func countUnread(ofProcess handle: UInt) -> Int
  /// Takes those bytes back. Only from then on does the channel end when the process closes it.
  func takeUnread(ofProcess handle: UInt) -> [UInt8]
  /// Whether another process of its group is alive. Reads all of `/proc`.
  func hasSurvivors(ofProcess handle: UInt) -> Bool
  /// Once for each process; one that still runs is killed, with all of its group.
  func freeProcess(_ handle: UInt)
}

/// A process that was started. `channel` is our end of its channel, to be adopted or discarded.
package typealias StartedProcess = (handle: UInt, pid: Int32, channel: Int32)
