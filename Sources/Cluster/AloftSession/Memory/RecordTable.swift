/// A value for each session's record, for what doesn't fit into the record. It grows in small
/// pieces, so no session has to wait for a copy of the others.
@usableFromInline
package struct RecordTable<Element> {
  @inlinable static var chunkBits: UInt32 { 10 }
  @inlinable static var chunkMask: UInt32 { 1 << chunkBits - 1 }

  /// A chunk is empty until one of its values is set.
  @usableFromInline var chunks: [[Element]] = []
  @usableFromInline let blank: Element

  /// - Parameter blank: the value of records that have none.
  package init(blank: Element) { self.blank = blank }

  @inlinable
  package subscript(number: UInt32) -> Element {
    get {
      has(number) ? chunks[Int(number >> Self.chunkBits)][Int(number & Self.chunkMask)] : blank
    }
    set {
      let chunk = Int(number >> Self.chunkBits)
      if !has(number) { allocate(chunk) }
      chunks[chunk][Int(number & Self.chunkMask)] = newValue
    }
  }

  mutating func reserve(_ number: UInt32) {
    if !has(number) { allocate(Int(number >> Self.chunkBits)) }
  }

  mutating func reset(_ number: UInt32) { if has(number) { self[number] = blank } }

  /// The record has another number now, whose value is blank.
  mutating func move(_ old: UInt32, to new: UInt32) {
    guard has(old) else { return }
    self[new] = self[old]
    self[old] = blank
  }

  /// Frees some of the pieces beyond that number, whose values are lost.
  @inlinable
  package mutating func trim(above last: UInt32) {
    let surplus: Int = chunks.count - Int(last >> Self.chunkBits) - 2
    if surplus > 0 { chunks.removeLast(min(surplus, 32)) }
  }

  @inlinable @inline(__always)
  func has(_ number: UInt32) -> Bool {
    let chunk = Int(number >> Self.chunkBits)
    return chunk < chunks.count && !chunks[chunk].isEmpty
  }

  @inlinable @inline(never)
  mutating func allocate(_ chunk: Int) {
    while chunks.count <= chunk { chunks.append([]) }
    chunks[chunk] = Array(repeating: blank, count: 1 << Self.chunkBits)
  }
}
