import AloftEngine
import AloftMembership

/// The terms on which a link's streams begin.
struct LinkStart {
  let hello: Hello
  let address: SocketAddress?
  /// The peer belongs to another cluster.
  var isForeign: Bool
  /// The numbers of the peer and the link in their table.
  var peer: UInt32 = 0
  var link: UInt32 = 0
  /// One side has no memory of the other, so messages are numbered from the beginning.
  var countsAnew: Bool = false

  /// The part of the peer's memory for large messages that a table keeps if it has a proxy.
  var assemblyShare: Int { Int(min(hello.reassemblyMax, 1 << 40)) / 4 }

  /// Sets a peer's state to that of the new link, apart from its connection.
  func apply(to state: UnsafeMutablePointer<PeerState>, _ options: LinkOptions) {
    unsafe state.pointee.link = link
    unsafe state.pointee.isUp = true
    unsafe state.pointee.frameMax = min(options.frameMax, Int(hello.frameMax))
    unsafe state.pointee.wholeMax = unsafe min(
      LinkTable.gatheredMax, RecordHeader.bytes + state.pointee.frameMax)
    unsafe state.pointee.messageMax = min(options.messageMax, Int(hello.messageMax))
    unsafe state.pointee.windowOut = Int(hello.creditBytes)
    unsafe state.pointee.assemblyRoom = Int(min(hello.reassemblyMax, 1 << 40))
    unsafe state.pointee.epoch = hello.epoch
    if countsAnew { unsafe countAnew(state, from: options.firstNumber) }
    unsafe beginStreams(state)
  }

  // swift-format-ignore: ReplaceForEachWithForLoop
  private func countAnew(_ state: UnsafeMutablePointer<PeerState>, from first: UInt64) {
    unsafe state.pointee.out.forEach { _, stream in
      var next = first
      var at = unsafe stream.pointee.first
      while let waiting = Waiting(address: at) {
        let after = waiting.next
        waiting.name(waiting.type, kind: waiting.kind, sequence: next)
        waiting.next = after
        next += 1
        at = after
      }
      unsafe stream.pointee.sequence = next
    }
    unsafe state.pointee.inward.forEach { _, stream in
      unsafe stream.pointee.expected = first
      unsafe stream.pointee.withheld = 0
    }
    unsafe state.pointee.out.initial.sequence = first
    unsafe state.pointee.inward.initial.expected = first
  }

  // swift-format-ignore: ReplaceForEachWithForLoop
  private func beginStreams(_ state: UnsafeMutablePointer<PeerState>) {
    let window = unsafe state.pointee.windowOut
    unsafe state.pointee.out.forEach { _, stream in unsafe stream.pointee.begin(credit: window) }
    unsafe state.pointee.out.initial.credit = window
    unsafe state.pointee.inward.forEach { _, stream in unsafe stream.pointee.begin() }
    unsafe state.pointee.active.removeAll()
    unsafe state.pointee.activeHead = 0
    unsafe state.pointee.starved.removeAll()
    unsafe state.pointee.due.removeAll()
    unsafe state.pointee.fragmentBytes = 0
    unsafe state.pointee.assembling = 0
    unsafe state.pointee.isBlocked = false
    unsafe state.pointee.proxyBytes = 0
  }
}
