package import AloftEngine
package import AloftLog
package import AloftMembership
package import AloftPostgres
package import AloftSession

/// What a simulator puts in place of a node's disk or database. Its sockets, clocks and randomness
/// come with its loop.
package protocol NodeSimulation: Sendable {
  /// Nil for a node with the embedded log.
  var storeHistory: StoreHistory? { get }
  /// Those that a node has no options for.
  var sessionLimits: SessionLimits { get }
  func connectToStore(silence: Duration) -> any StoreClient & JobThread
  func openLog(
    _ options: RaftLogOptions, on loop: EventLoop, client: any ReplicatedLogClient
  ) throws(RaftLogError) -> any NodeLog
  /// Replaces the random bytes of links.
  func fill(_ memory: UnsafeMutableRawBufferPointer)
}
