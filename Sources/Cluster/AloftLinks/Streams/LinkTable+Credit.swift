/// Manual credit, for a client that can't finish with bytes before `received` returns.
extension LinkTable {
  /// From now on, messages on this stream use up the peer's credit until `giveCredit` is called.
  package func holdCredit(of peer: LinkPeer, stream: UInt16) {
    unsafe peer.state.pointee.inward.find(stream).pointee.isHeld = true
  }

  /// The client has finished with this number of bytes of messages on the stream; with all when
  /// `bytes` is nil, and then credit is given automatically again.
  package func giveCredit(to peer: LinkPeer, stream: UInt16, bytes: Int?) {
    let state = unsafe peer.state
    let entry = unsafe state.pointee.inward.find(stream)
    let open = unsafe entry.pointee.received - entry.pointee.consumed
    // Headers use credit, too: it is returned with the last byte.
    let given = bytes.map { min(UInt64($0), open) } ?? open
    unsafe entry.pointee.consumed += given
    if bytes == nil { unsafe entry.pointee.isHeld = false }
    if unsafe entry.pointee.consumed > entry.pointee.granted {
      unsafe makeDue(state, stream, entry)
    }
  }
}
