/// A part of a cluster's node, as the shutdown of that part's loop sees it. Called on that loop.
///
/// The node tells `LoopShutdown.noteCutOff` of the calls and messages that it gives up.
package protocol DepartingNode: AnyObject {
  /// The other nodes' calls that are under way. They are requests, like those of clients.
  func acceptedCalls() -> any AcceptedWork
  /// Has the other nodes accept no more messages for this node's mailboxes, whose workers are about
  /// to stop. Returns the messages that they have accepted, and that aren't in a mailbox yet.
  func refuseMailboxMessages() -> (any AcceptedWork)?
  /// Begins to leave or to stop. The node removes itself from `LoopShutdown.node` when it has.
  /// - Returns: how many milliseconds it may take, even if the shutdown has fewer left.
  func depart(within milliseconds: UInt64) -> UInt64
  /// The loop ends before the node has stopped.
  func loopEnds()
}
