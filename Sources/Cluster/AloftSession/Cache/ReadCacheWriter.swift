package import AloftAtomics

/// The home loop's side of a ``ReadCache``.
package final class ReadCacheWriter {
  package let cache: ReadCache
  @safe @exclusivity(unchecked) package var core: ReadCacheWriterCore<HardwareMemory>
  /// Copies that were removed for a change, and are to be made again.
  @safe @exclusivity(unchecked) var withdrawn = FIFO<(id: SessionID, usedAtMs: UInt64)>()
  /// The number of revoked copies whose records a snapshot has replaced.
  @safe @exclusivity(unchecked) var orphans: Int = 0

  /// With `bytesMax` of blocks in use, further sessions get no copy.
  package init(bytesMax: Int, pages: any PageSource = HeapPages()) {
    cache = ReadCache(pages)
    core = ReadCacheWriterCore(root: cache.root, bytesMax: bytesMax, allocate: cache.allocate)
  }

  /// ``ReadCacheWriterCore/serve(until:)``, compiled for the real memory.
  package func serve(until time: UInt64) { core.serve(until: time) }

  /// Gives back up to 4 MiB that no copy uses.
  /// Returns whether there may be more.
  @discardableResult
  func discardFreeChunks() -> Bool {
    for _ in 0..<16 {
      guard let address: UInt = core.takeEmptyChunk() else { return false }
      cache.discard(chunk: address)
    }
    return true
  }
}
