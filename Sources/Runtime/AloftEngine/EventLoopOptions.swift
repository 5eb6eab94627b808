/// The limits and settings of one event loop.
package struct EventLoopOptions: Sendable {
  /// The number of the program's timers. Each connection has one more.
  package var timersMax: Int = 1 << 20
  package var connectionsMax: Int = 1 << 20
  /// Unused mailboxes cost 8 bytes for each 1,024.
  package var mailboxesMax: Int = 1 << 24
  /// The capacities of each sibling's ring, and of the ring that all other threads share.
  package var laneCapacity: Int = 1_024
  package var inboxCapacity: Int = 4_096
  /// A loop that finds this many small messages of threads at once is behind: see `ThreadLanes`.
  package var threadBacklogMin: Int = 128
  /// The number of threads for blocking work, which is libuv's default, and of jobs that may wait.
  package var blockingThreadsMax: Int = 4
  package var blockingQueueMax: Int = 4_096
  /// The longest poll before a sleep in nanoseconds: at any time, and when an answer is expected.
  package var busyPollMax: UInt64 = 0
  package var answerPollMax: UInt64 = 0
  /// The first values of two counters, so that tests can make them wrap around. Without a first
  /// generation, the loop continues where the last loop with the same number ended.
  package var firstBatch: UInt32 = 1
  package var firstGeneration: UInt32?

  package init() {}
}
