package import AloftQueue
import Synchronization

/// The buffer into which a loop's driver receives. It is a message block, so received bytes become
/// messages without a copy. If such a message outlives the iteration, the loop takes a new arena.
@usableFromInline
package struct ReceiveArena {
  struct Storage {
    fileprivate var start: UInt = 0
    fileprivate var end: UInt = 0
    /// Nil if no block could be allocated, and the driver uses its own buffer.
    fileprivate var block: MessageBlock?
    /// The successor, which is allocated before any message refers to `block`.
    fileprivate var next: MessageBlock?
    /// References to `block` that are counted in advance, so that a message needs no locked
    /// instruction. This is 0 until a message of this iteration has taken one.
    fileprivate var unissued: UInt32 = 0
    /// The block of an assembled frame, while a handler is called with it.
    fileprivate var assembled: MessageBlock?
  }

  /// A smaller message is copied. That costs less than a reference which another loop returns, and
  /// keeps a few bytes from pinning the whole arena.
  package static var sharedBytesMin: Int { 1_024 }
  private static var issuedAtOnce: UInt32 { 1 << 12 }

  @usableFromInline let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.arenaStorage }
    nonmutating _modify { yield &loop.arenaStorage }
  }

  @inlinable init(loop: EventLoop) { self.loop = loop }

  /// Whether a message of this iteration refers to the arena.
  @inline(__always) var isReferenced: Bool { storage.unissued != 0 }

  @inline(__always)
  func contains(_ address: UnsafeRawPointer) -> Bool {
    UInt(bitPattern: address) >= storage.start && UInt(bitPattern: address) < storage.end
  }

  func allocate() { use(loop.messages.allocateArena()) }

  private func use(_ block: MessageBlock?) {
    let arena: UnsafeRawBufferPointer = unsafe loop.driver.arena
    let memory: UnsafeMutableRawPointer? = unsafe block?.header.pointee.bytes
    if let memory = unsafe memory { unsafe loop.driver.exchangeArena(for: memory) }
    storage.block = block
    storage.start = unsafe UInt(bitPattern: UnsafeRawPointer(memory) ?? arena.baseAddress)
    storage.end = storage.start + UInt(arena.count)
    storage.unissued = 0
  }

  /// Called when the driver has stopped receiving.
  func release() {
    if let next: MessageBlock = storage.next { MessageBlock.release(next) }
    if let block: MessageBlock = storage.block { MessageBlock.release(block) }
  }

  /// Lets `take` share an assembled frame's block while `body` passes the frame to a handler.
  @inline(__always)
  func withAssembled(_ block: MessageBlock?, _ body: () -> Void) {
    storage.assembled = block
    body()
    storage.assembled = nil
  }

  /// Makes a message of the bytes that a handler's `received` has got, or of a part of them. They
  /// are copied only if they are few, or if messages already hold `MessageMemory.arenasMax` arenas.
  package func take(_ bytes: UnsafeRawBufferPointer) -> MessageBlock {
    loop.preconditionOnLoop()
    if bytes.count >= Self.sharedBytesMin, let start = bytes.baseAddress {
      if unsafe contains(start) {
        if let block: MessageBlock = unsafe slice(bytes) { return block }
        loop.statistics.takenAtLimit.add(1)
        return unsafe loop.messages.allocate(copying: bytes)
      }
      if let block: MessageBlock = unsafe sliceOfAssembled(start, bytes) { return block }
    }
    loop.statistics.takenCopied.add(1)
    return unsafe loop.messages.allocate(copying: bytes)
  }

  private func slice(_ bytes: UnsafeRawBufferPointer) -> MessageBlock? {
    guard let block: MessageBlock = storage.block else { return nil }
    // One reference always stays unissued, to show that the arena is referenced.
    if storage.unissued <= 1 {
      if storage.next == nil { storage.next = loop.messages.allocateArena() }
      if storage.next == nil { return nil }
      MessageBlock.retain(block, times: Self.issuedAtOnce)
      storage.unissued += Self.issuedAtOnce
    }
    storage.unissued -= 1
    loop.statistics.takenOver.add(1)
    return unsafe loop.messages.allocate(slice: bytes, of: block)
  }

  private func sliceOfAssembled(_ start: UnsafeRawPointer, _ bytes: UnsafeRawBufferPointer)
    -> MessageBlock?
  {
    guard let frame: MessageBlock = storage.assembled else { return nil }
    let offset: Int = unsafe start - UnsafeRawPointer(frame.header.pointee.bytes)
    guard offset >= 0, offset + bytes.count <= frame.byteCount else { return nil }
    loop.statistics.takenOver.add(1)
    MessageBlock.retain(frame)
    if bytes.count < frame.byteCount {
      return unsafe loop.messages.allocate(slice: bytes, of: frame)
    }
    // A block is only one message, so the same bytes are copied if they are taken again.
    return storage.assembled.take()
  }

  /// At the end of an iteration, replaces the arena if a message still refers to it.
  @inline(never)
  func renew() {
    guard let block: MessageBlock = storage.block, let next = storage.next else { return }
    let own: UInt32 = storage.unissued + 1
    // This load acquires what the messages' readers did before they released them.
    if unsafe block.references.pointee.load(ordering: .acquiring) == own {
      unsafe block.references.pointee.store(1, ordering: .relaxed)
      storage.unissued = 0
      return
    }
    storage.next = nil
    use(next)
    if MessageBlock.dropShared(block, times: own) { MessageBlock.free(block) }
  }
}
