extension MessageBlock {
  /// A block with a header of its own for the same bytes: one that can be queued beside the other.
  /// The bytes are read-only, as those of any message to which there are several references.
  public static func envelope(of block: MessageBlock) -> MessageBlock {
    let envelope = allocate(count: 0)
    // Of what holds the bytes: a message that is sent on and on makes no chain of envelopes.
    let region = unsafe block.header.pointee.region
    let holder = region == 0 ? block : MessageBlock(address: region)
    retain(holder)
    unsafe envelope.header.pointee.bytes = unsafe block.header.pointee.bytes
    unsafe envelope.header.pointee.count = unsafe block.header.pointee.count
    unsafe envelope.header.pointee.tag = unsafe block.header.pointee.tag
    unsafe envelope.header.pointee.region = holder.word
    return envelope
  }
}
