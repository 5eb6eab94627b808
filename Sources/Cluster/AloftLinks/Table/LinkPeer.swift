package import AloftEngine
public import AloftMembership

/// A node, as links know it: one process of a node with a name. It outlives its links, so that
/// unacknowledged messages are sent again on the next one. Used on the table's loop only.
@safe
@usableFromInline
package final class LinkPeer: @unchecked Sendable {
  // @unchecked: for closures that go to the loop; see above.
  package let name: String
  /// A random number of the node's process.
  package let life: UInt64
  /// The address at which it was reached, or from which it connected.
  package internal(set) var address: SocketAddress?
  /// The ID of its cluster; 0 until it has named one.
  package internal(set) var clusterID: UInt64 = 0
  /// The last incarnation of the node's previous process, which this one has until it is admitted.
  package internal(set) var inheritedIncarnation: Incarnation?
  /// For the client's use.
  package var context: UInt = 0
  @usableFromInline package let state: UnsafeMutablePointer<PeerState>
  /// The connection for heartbeats, until it ends.
  var heartbeats: LinkConnection?
  var heartbeatAttempts: UInt32 = 0
  /// Heartbeats that were sent since the last bytes arrived.
  var silentHeartbeats: UInt32 = 0
  var standing: LinkWatchdog.Standing = .sound
  var receipts = LinkAccount.Receipts()
  private(set) var parked = ParkedMessages()
  var withheld = WithheldMessages()
  var blockedCalls: BlockedCalls.Queue = .init()

  init(_ hello: Hello, number: UInt32, address: SocketAddress?) {
    name = hello.name
    life = hello.life
    self.address = address
    unsafe state = .allocate(capacity: 1)
    unsafe state.initialize(
      to: PeerState(
        number: number, id: hello.id, incarnation: hello.incarnation, epoch: hello.epoch))
    unsafe state.pointee.peer = .passUnretained(self)
  }

  deinit {
    unsafe state.pointee.releaseAll()
    unsafe state.deinitialize(count: 1)
    unsafe state.deallocate()
  }

  /// For the node's next process: the messages that were kept for it, and the acknowledged streams
  /// on which senders wait for room.
  func takeWaiting() -> (parked: ParkedMessages, awaited: [UInt16]) {
    defer {
      parked = ParkedMessages()
      unsafe state.pointee.awaited = []
    }
    return (parked, unsafe state.pointee.awaited.filter(LinkStream.isAcknowledged))
  }

  /// It belongs to another cluster of the same name and key.
  @inlinable package var isForeign: Bool { unsafe state.pointee.isForeign }
  /// 0 until it has a number, and if it is foreign.
  @inlinable package var id: NodeID { unsafe state.pointee.id }
  @inlinable package var incarnation: Incarnation { unsafe state.pointee.incarnation }
  /// The peer's epoch when it sent what was received last.
  package var epoch: Epoch { unsafe state.pointee.epoch }
  /// The most bytes of a message that both sides of the link accept.
  package var messageMax: Int { unsafe state.pointee.messageMax }
  package var isUp: Bool { unsafe state.pointee.isUp }
  /// Its links don't carry data, whatever its heartbeats say.
  package var isImpaired: Bool { standing == .impaired }
  /// When it last showed that it runs, by the loop's clock.
  package var heardAt: UInt64 { unsafe state.pointee.lastHeard }
  /// Much data is on its way to it.
  package var isBacklogged: Bool { progress.isBacklogged && !isImpaired }

  var progress: LinkProgress {
    get { unsafe state.pointee.progress }
    set { unsafe state.pointee.progress = newValue }
  }
}
