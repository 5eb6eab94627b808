import AloftAtomics
public import Synchronization

/// Bytes that are sent from one mailbox or connection to another: a reference to a
/// reference-counted block.
///
/// A message has one owner. Sending or writing it passes it on, and dropping it releases its
/// memory, on any thread; `share()` makes another message of the same bytes. A message of more than
/// 256 bytes is never copied on its way: received bytes can be taken over in place, pass through
/// mailboxes, and be written to another connection. Smaller ones may be, because that costs less.
///
/// ```swift
/// // Socket -> mailbox -> socket, on whatever loops they are.
/// final class Inlet: ConnectionHandler {
///   let relay: Mailbox
///   func received(_ connection: Connection, _ bytes: RawSpan) {
///     relay.send(connection.takeReceived(bytes))
///   }
/// }
/// final class Outlet: MailboxHandler {
///   let peer: Connection
///   func received(_ mailbox: Mailbox, _ message: consuming Message) {
///     peer.write(message)
///   }
/// }
/// ```
/// Memory comes from a pool of the thread that makes the message, without a lock or an atomic
/// operation. A message takes 64 bytes more than its own, rounded up to 128, 256 … 65,536 in all;
/// larger ones come from malloc. Memory that a burst of messages needed is returned to the system
/// one to two seconds later.
@frozen
public struct Message: ~Copyable, Sendable {
  public let block: MessageBlock

  /// Takes over a reference that the caller holds.
  @inlinable @inline(__always)
  public init(adopting block: MessageBlock) { self.block = block }

  deinit { MessageBlock.release(block) }

  /// Returns the reference, which the caller must release.
  @inlinable @inline(__always)
  public consuming func take() -> MessageBlock {
    let block = self.block
    discard self
    return block
  }

  @inlinable public var count: Int { unsafe Int(block.header.pointee.count) }

  /// Another message of the same bytes, which are read-only from then on. It has a header of its
  /// own, so that both can be queued. Up to `copiedBySharingMax` bytes are copied; more are shared,
  /// which costs an atomic addition, and a subtraction when it is released.
  public borrowing func share() -> Message {
    let count = self.count
    let other: MessageBlock
    if count <= Self.copiedBySharingMax, !block.hasAttachment {
      other = MessageBlock.allocate(count: count)
      unsafe other.header.pointee.bytes.copyMemory(
        from: block.header.pointee.bytes, byteCount: count)
    } else {
      let region = unsafe block.header.pointee.region
      let holder =
        unsafe region == 0
        ? block : MessageBlock(UnsafeMutablePointer(bitPattern: region).unsafelyUnwrapped)
      MessageBlock.retain(holder)
      other = MessageBlock.allocate(count: 0)
      unsafe other.header.pointee.bytes = block.header.pointee.bytes
      unsafe other.header.pointee.count = UInt32(truncatingIfNeeded: count)
      unsafe other.header.pointee.region = UInt(bitPattern: holder.header)
    }
    unsafe other.header.pointee.priority = block.header.pointee.priority
    unsafe other.header.pointee.tag = block.header.pointee.tag
    return Message(adopting: other)
  }

  /// Copying up to this number of bytes costs less than two locked instructions, one of them on
  /// another core.
  @inlinable public static var copiedBySharingMax: Int { 256 }

  /// The bytes, valid as long as the message.
  public var bytes: RawSpan {
    @_lifetime(borrow self)
    borrowing get {
      let span = unsafe RawSpan(
        _unsafeStart: block.header.pointee.bytes, byteCount: Int(block.header.pointee.count))
      return unsafe _overrideLifetime(span, borrowing: self)
    }
  }

  /// A word for the sender's use, for example a kind, or a number for the reply. 0 at first. It
  /// belongs to this message, not to its bytes: messages that share bytes have separate tags.
  @inlinable public var tag: UInt64 {
    get { unsafe block.header.pointee.tag }
    set { unsafe block.header.pointee.tag = newValue }
  }

  /// The bytes, valid while `body` runs.
  @inlinable
  public borrowing func withUnsafeBytes<Value, Failure: Error>(
    _ body: (UnsafeRawBufferPointer) throws(Failure) -> Value
  ) throws(Failure) -> Value {
    unsafe try body(
      UnsafeRawBufferPointer(
        start: block.header.pointee.bytes, count: Int(block.header.pointee.count)))
  }
}

extension MessageBlock {
  /// A block with one reference and room for `count` bytes, which are not initialised: of the
  /// calling thread's ``MessagePool``, or from malloc on a thread without one.
  public static func allocate(count: Int) -> MessageBlock {
    let pool = ThreadLocal.messagePool
    return pool != 0
      ? MessagePool(address: pool).allocate(count: count) : allocateLarge(count: count)
  }

  /// From malloc, for what no pool has blocks.
  static func allocateLarge(count: Int, alignment: Int = headerBytes) -> MessageBlock {
    precondition(count >= 0 && count <= UInt32.max, "a message of \(count) bytes")
    let raw = UnsafeMutableRawPointer.allocate(byteCount: headerBytes + count, alignment: alignment)
    let header = unsafe raw.bindMemory(to: Header.self, capacity: 1)
    unsafe header.initialize(
      to: Header(
        link: 0, target: MailboxID(rawValue: 0), bytes: raw + headerBytes, count: UInt32(count),
        priority: 1, sizeClass: 0, index: 0, pool: 0, region: 0, references: 1, arrived: 0,
        tag: 0))
    return unsafe MessageBlock(header)
  }

  @inlinable
  public static func retain(_ block: MessageBlock, times: UInt32 = 1) {
    _ = unsafe block.references.pointee.wrappingAdd(times, ordering: .relaxed)
  }

  /// Gives one reference back; the last frees the block. Releases what was read before to whoever
  /// uses the memory next, and so acquires before it frees. Any thread.
  @inlinable @inline(__always)
  public static func release(_ block: MessageBlock) {
    // Alone: nobody else can come to hold a reference, so no locked instruction is needed.
    if unsafe block.references.pointee.load(ordering: .acquiring) != 1 {
      if !dropShared(block, times: 1) { return }
    }
    free(block)
  }

  /// Takes references off a block that has more than one; `true` when none is left.
  @inlinable @inline(never)
  public static func dropShared(_ block: MessageBlock, times: UInt32) -> Bool {
    unsafe block.references.pointee
      .wrappingSubtract(times, ordering: .acquiringAndReleasing).newValue == 0
  }

  /// Takes the memory back to where it came from, and the reference to what holds the bytes.
  @inline(never)
  public static func free(_ block: MessageBlock) {
    let owner = unsafe block.header.pointee.pool
    guard owner != 0, owner == ThreadLocal.messagePool, unsafe block.header.pointee.region == 0
    else { return freeAny(block) }
    MessagePool(address: owner).free(block)
  }

  @inline(never)
  private static func freeAny(_ block: MessageBlock) {
    if unsafe block.header.pointee.region != 0 {
      release(
        unsafe MessageBlock(
          UnsafeMutablePointer(bitPattern: block.header.pointee.region).unsafelyUnwrapped))
    }
    let owner = unsafe block.header.pointee.pool
    let current = ThreadLocal.messagePool
    if owner == 0 {
      if block.isCarrier { unsafe block.carried.release() }
      unsafe block.address.deallocate()
    } else if owner == current {
      MessagePool(address: owner).free(block)
    } else if current != 0 {
      MessagePool(address: current).gather(block, of: owner)
    } else {
      block.scribble()
      let node = unsafe UInt(bitPattern: block.header)
      unsafe block.header.pointee.count = 0
      MessagePool(address: owner).put(first: node, last: node, count: 1)
    }
  }

  /// On its way back to its owner: blocks that go with this one. The owner comes to all of them at
  /// once, where a link from each to the next would have it wait for one after the other.
  @inline(__always)
  var carriedAddresses: UnsafeMutablePointer<UInt> {
    unsafe (address + Self.headerBytes).assumingMemoryBound(to: UInt.self)
  }

  /// While testing, whoever still reads a freed message reads this.
  @inline(__always)
  func scribble() {
    #if DEBUG
      unsafe (address + Self.headerBytes).initializeMemory(
        as: UInt8.self, repeating: 0xDD, count: 64)
    #endif
  }
}

extension MessagePool {
  /// The owner: a message of the bytes, which lie in `region`. Takes over one reference to that.
  @inline(__always)
  public func allocate(
    slice bytes: UnsafeRawBufferPointer, of region: MessageBlock
  ) -> MessageBlock {
    let block = allocate(count: 0)
    unsafe block.header.pointee.bytes = unsafe UnsafeMutableRawPointer(
      mutating: bytes.baseAddress.unsafelyUnwrapped)
    unsafe block.header.pointee.count = UInt32(truncatingIfNeeded: bytes.count)
    unsafe block.header.pointee.region = UInt(bitPattern: region.header)
    return block
  }
}
