package import AloftAtomics

/// The home loop's side of a ``ReadCache``.
package final class ReadCacheWriter {
  package let cache = ReadCache()
  @safe @exclusivity(unchecked) package var core: ReadCacheWriterCore<HardwareMemory>
  /// Copies that were removed for a change, and are to be made again.
  @safe @exclusivity(unchecked) var withdrawn = Drain<(id: SessionID, usedAtMs: UInt64)>()

  /// With `bytesMax` of blocks in use, further sessions get no copy.
  package init(bytesMax: Int) {
    core = ReadCacheWriterCore(root: cache.root, bytesMax: bytesMax, allocate: cache.allocate)
  }

  /// ``ReadCacheWriterCore/serve(until:)``, compiled for the real memory.
  package func serve(until time: UInt64) { core.serve(until: time) }
}
