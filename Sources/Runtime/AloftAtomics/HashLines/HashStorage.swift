/// What a table is made of: its lines, and the number of its entries. Its memory is freed with it.
@frozen
public struct HashStorage<Layout: HashLayout>: ~Copyable, Sendable {
  @usableFromInline let block: WordBlock
  @usableFromInline let lines: HashLinesCore<HardwareMemory, Layout>
  @usableFromInline let counts: HashCounts

  /// - Parameter enough: how many lines there are at first, at least.
  init(_ layout: Layout, lines enough: Int, from source: HashMemory) {
    typealias Lines = HashLinesCore<HardwareMemory, Layout>
    let block = WordBlock(words: Lines.words + HashCounts.words)
    lines = Lines(root: block.memory, layout: layout, source: source)
    counts = HashCounts(memory: block.memory.advanced(by: Lines.words))
    self.block = block
    lines.begin()
    lines.grow(enough: enough - 1)
  }

  deinit { lines.release() }

  /// Bytes of memory that have been used.
  var bytes: Int { lines.bytes + block.bytes }
}
