internal import AloftAtomics
internal import AloftMembership

/// Copies of sessions that this node serves or has borrowed, which any thread can read without the
/// home loop: their memory and its layout. ``ReadCacheCore`` has the rules.
package final class ReadCache: @unchecked Sendable {
  // @unchecked: `regions` belongs to the writer; all shared words are atomic.

  /// The largest state that gets a copy: the default limit of a session.
  package static var stateBytesMax: Int { 64 << 10 }

  /// The words of `root`.
  package enum Root {
    package static var servesUntil: Int { 0 }
    package static var wallOffsetMs: Int { 1 }
    /// The address of the index: its mask, then entries of a hash's 32 bits and a block's number.
    package static var index: Int { 2 }
    /// By slot; the last one is for the sessions in this node's memory.
    package static var generations: Int { MemoryLine.words }
    /// The addresses of the chunks from which blocks are cut.
    package static var chunks: Int { generations + Slot.count + 1 }
    package static var words: Int { chunks + chunksMax }
  }

  /// The words of a block.
  package enum Word {
    package static var sequence: Int { 0 }
    package static var high: Int { 1 }
    package static var low: Int { 2 }
    /// From the lowest bit: place 16, events 16, phase 8, bytes of the state 24.
    package static var shape: Int { 3 }
    package static var principalHigh: Int { 4 }
    package static var principalLow: Int { 5 }
    package static var generation: Int { 6 }
    package static var endsAtMs: Int { 7 }
    package static var usedAtMs: Int { 8 }
    package static var version: Int { 9 }
    package static var firstEvent: Int { 10 }
    package static var state: Int { 11 }
  }

  @safe
  private final class Region {
    private let memory: UnsafeMutableRawBufferPointer
    private let source: any PageSource

    init(words: Int, from source: any PageSource) {
      unsafe memory = source.map(bytes: 8 * MemoryLine.roundedUp(words))
      self.source = source
    }

    deinit { unsafe source.unmap(memory) }

    var words: HardwareMemory { unsafe HardwareMemory(base: memory.baseAddress!) }
  }

  /// 256 KiB each, and 4 GiB in all.
  package static var chunkWords: Int { 1 << 15 }
  static var chunksMax: Int { 1 << 14 }

  let root: HardwareMemory
  private var regions: [Region]
  private let source: any PageSource

  init(_ source: any PageSource) {
    let region = Region(words: Root.words, from: source)
    (regions, root) = ([region], region.words)
    self.source = source
  }

  /// For the writer: gives back the memory of a chunk that has no copy.
  func discard(chunk address: UInt) {
    let start = unsafe UnsafeMutableRawPointer(bitPattern: address)
    unsafe source.discard(UnsafeMutableRawBufferPointer(start: start, count: 8 * Self.chunkWords))
  }

  /// For the writer: the address of zeroed memory that lasts as long as the cache.
  func allocate(words: Int) -> UInt {
    let region = Region(words: words, from: source)
    regions.append(region)
    return unsafe UInt(bitPattern: region.words.address(ofWord: 0))
  }

  /// 32 bits, and never 0.
  @inline(__always)
  package static func hash(_ id: SessionID) -> UInt {
    UInt(((id.high ^ id.low &* 0xBF58_476D_1CE4_E5B9) &* 0x9E37_79B9_7F4A_7C15) >> 32) | 1 << 31
  }

  /// Any thread: has the processor load the sessions' entries of the index, and then their copies.
  package func prefetch(_ ids: ArraySlice<SessionID>) {
    let core = ReadCacheCore(root: root)
    let index: HardwareMemory = core.index
    let mask: UInt = index.read(0)
    for id in ids {
      unsafe Prefetch.line(at: index.address(ofWord: 1 &+ Int(Self.hash(id) & mask)))
    }
    for id in ids {
      let entry: UInt = index.loadAcquire(1 &+ Int(Self.hash(id) & mask))
      if entry == 0 { continue }
      let head = unsafe UInt(bitPattern: core.block(entry).address(ofWord: 0))
      Prefetch.bytes(4 * Prefetch.lineBytes, at: head)
    }
  }

  /// ``ReadCacheCore/read(_:by:now:_:)``, compiled for the real memory.
  package func read(
    _ id: SessionID, by principal: Principal, now: UInt64,
    _ body: (SessionSummary, UnsafeRawBufferPointer) -> Void
  ) -> Bool {
    unsafe ReadCacheCore(root: root).read(id, by: principal, now: now, body)
  }
}

/// What a read returns beside the state.
package struct SessionSummary: Hashable, Sendable {
  package let phase: SessionPhase
  package let version: UInt64
  package let firstEvent: UInt64
  package let nextEvent: UInt64

  package init(phase: SessionPhase, version: UInt64, firstEvent: UInt64, nextEvent: UInt64) {
    self.phase = phase
    self.version = version
    self.firstEvent = firstEvent
    self.nextEvent = nextEvent
  }
}
