internal import AloftMembership

/// The effect of a patch on one state. Existing fields keep their order, and new ones follow in the
/// patch's order, so that all nodes get the same bytes.
@safe
struct FieldPatch {
  /// Bytes of the state that remain, and where they belong afterwards.
  private var moves: [(source: Range<Int>, target: Int)] = []
  /// Fields of the patch, and where they belong.
  private var insertions: [(field: FieldList.Piece, target: Int)] = []
  /// The length of the patched state.
  private(set) var byteCount: Int = 0

  /// Returns nil if `state` isn't a list of fields. The bytes of `patch` must outlast the result.
  init?(_ patch: [FieldList.Piece], on state: UnsafeRawBufferPointer) {
    var isPlaced: [Bool] = Array(repeating: false, count: patch.count)
    var reader = unsafe ByteReader(state)
    var keptFrom: Int = 0
    while reader.remaining > 0 {
      let start: Int = state.count - reader.remaining
      guard let field = try? FieldList.Piece(&reader) else { return nil }
      // The last field with that name counts.
      guard let position: Int = patch.lastIndex(where: { $0.isNamed(as: field) }) else { continue }
      keep(keptFrom..<start)
      keptFrom = state.count - reader.remaining
      if !isPlaced[position] { insert(patch[position]) }
      isPlaced[position] = true
    }
    keep(keptFrom..<state.count)
    for (position, field) in patch.enumerated() where !isPlaced[position] {
      if patch.lastIndex(where: { $0.isNamed(as: field) }) == position { insert(field) }
    }
  }

  private mutating func keep(_ range: Range<Int>) {
    if !range.isEmpty { moves.append((range, byteCount)) }
    byteCount += range.count
  }

  private mutating func insert(_ field: FieldList.Piece) {
    guard unsafe field.value != nil else { return }
    insertions.append((field, byteCount))
    byteCount += unsafe field.whole.count
  }

  /// Writes the patched state to `new`, which may be the memory of `old`. A byte is moved once, or
  /// not at all if it keeps its place. Returns the number of bytes that were moved.
  func apply(from old: UnsafeRawPointer?, to new: UnsafeMutableRawPointer) -> Int {
    var movedBytes: Int = 0
    func move(_ source: Range<Int>, to target: Int) {
      guard let old = unsafe old, unsafe old + source.lowerBound != UnsafeRawPointer(new + target)
      else { return }
      unsafe (new + target).copyMemory(from: old + source.lowerBound, byteCount: source.count)
      movedBytes += source.count
    }
    // In these two orders, no move overwrites the source of a later one.
    for (source, target) in moves where target <= source.lowerBound { move(source, to: target) }
    for (source, target) in moves.reversed() where target > source.lowerBound {
      move(source, to: target)
    }
    for (field, target) in insertions {
      unsafe UnsafeMutableRawBufferPointer(start: new + target, count: field.whole.count)
        .copyMemory(from: field.whole)
    }
    return movedBytes
  }
}
