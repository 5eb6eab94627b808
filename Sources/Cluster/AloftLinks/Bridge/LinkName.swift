/// Names one link to one peer, in a table and in its proxy alike.
struct LinkName: Sendable {
  let peer: UInt32
  let number: UInt32

  init(_ state: UnsafeMutablePointer<PeerState>) {
    (peer, number) = unsafe (state.pointee.number, state.pointee.link)
  }

  /// The state of the peer in `table`, or nil if the link has ended there.
  func state(in table: LinkTable) -> UnsafeMutablePointer<PeerState>? {
    guard let state = unsafe table.byNumber.pointee.find(peer), unsafe state.pointee.isUp,
      unsafe state.pointee.link == number
    else { return nil }
    return unsafe state
  }
}
