/// A value for each session's record, for what doesn't fit into the record. It grows in small
/// pieces, so no session has to wait for a copy of the others.
struct RecordTable<Element> {
  private static var chunkBits: UInt32 { 10 }
  private static var chunkMask: UInt32 { 1 << chunkBits - 1 }

  /// A chunk is empty until one of its values is set.
  private var chunks: [[Element]] = []
  private let blank: Element

  /// - Parameter blank: the value of records that have none.
  init(blank: Element) { self.blank = blank }

  subscript(number: UInt32) -> Element {
    get {
      has(number) ? chunks[Int(number >> Self.chunkBits)][Int(number & Self.chunkMask)] : blank
    }
    set {
      let chunk = Int(number >> Self.chunkBits)
      if !has(number) { allocate(chunk) }
      chunks[chunk][Int(number & Self.chunkMask)] = newValue
    }
  }

  mutating func reset(_ number: UInt32) { if has(number) { self[number] = blank } }

  @inline(__always)
  private func has(_ number: UInt32) -> Bool {
    let chunk = Int(number >> Self.chunkBits)
    return chunk < chunks.count && !chunks[chunk].isEmpty
  }

  @inline(never)
  private mutating func allocate(_ chunk: Int) {
    while chunks.count <= chunk { chunks.append([]) }
    chunks[chunk] = Array(repeating: blank, count: 1 << Self.chunkBits)
  }
}
