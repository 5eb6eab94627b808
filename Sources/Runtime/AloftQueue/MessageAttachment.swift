/// An object that travels with a message, and is released with the last reference to it.
///
/// A header has no room for one, so the message's `region` is a block of its own, the *carrier*:
/// its `tag` has the object, and its `region` what holds the bytes. Whatever shares the bytes
/// without copying them therefore shares the object, and other messages pay nothing.
extension MessageBlock {
  /// The `sizeClass` of a carrier, which no pool has.
  @inline(__always) static var carrierClass: UInt8 { .max }

  /// A block of its own for the bytes and the tag of `block`, with `object` attached.
  package static func envelope(of block: MessageBlock, attaching object: AnyObject) -> MessageBlock
  {
    let envelope: MessageBlock = envelope(of: block)
    // Aligning it to a cache line would cost several times as much as allocating it.
    let carrier: MessageBlock = allocateLarge(count: 0, alignment: 16)
    let address = unsafe UInt(bitPattern: Unmanaged.passRetained(object).toOpaque())
    unsafe carrier.header.pointee.sizeClass = carrierClass
    unsafe carrier.header.pointee.tag = UInt64(address)
    unsafe carrier.header.pointee.region = envelope.header.pointee.region
    unsafe envelope.header.pointee.region = carrier.word
    return envelope
  }

  /// Such a message must not travel as a copy of its bytes.
  @inline(__always)
  package var hasAttachment: Bool {
    let region: UInt = unsafe header.pointee.region
    return region != 0 && MessageBlock(address: region).isCarrier
  }

  package var attachment: AnyObject? {
    guard hasAttachment else { return nil }
    return unsafe MessageBlock(address: header.pointee.region).carried.takeUnretainedValue()
  }

  /// Takes over a reference, and returns one to the same bytes and tag without any attachment.
  package static func detaching(_ block: MessageBlock) -> MessageBlock {
    guard block.hasAttachment else { return block }
    let plain: MessageBlock = envelope(of: block)
    while plain.hasAttachment {
      let carrier = unsafe MessageBlock(address: plain.header.pointee.region)
      unsafe plain.header.pointee.region = carrier.header.pointee.region
      retain(unsafe MessageBlock(address: plain.header.pointee.region))
      release(carrier)
    }
    release(block)
    return plain
  }

  @inline(__always)
  var isCarrier: Bool { unsafe header.pointee.sizeClass == Self.carrierClass }

  /// Of a carrier.
  var carried: Unmanaged<AnyObject> {
    unsafe .fromOpaque(UnsafeRawPointer(bitPattern: UInt(header.pointee.tag)).unsafelyUnwrapped)
  }
}
