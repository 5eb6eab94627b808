internal import AloftMembership

/// A state that is a list of named fields: the name's length in one byte, the value's in four, the
/// name, the value; each name once. A patch has the same form, with a special length for fields to
/// be removed.
enum FieldList {
  static let fieldsMax = 64
  private static let gone = UInt32.max

  /// What `write` writes for it.
  static func byteCount(of field: SessionField) -> Int {
    5 + min(field.name.count, 255) + (field.value?.count ?? 0)
  }

  static func write(_ field: SessionField, to writer: inout ByteWriter) {
    writer.put(UInt8(truncatingIfNeeded: min(field.name.count, 255)))
    writer.put(field.value.map { UInt32(truncatingIfNeeded: $0.count) } ?? gone)
    writer.put(raw: Array(field.name.prefix(255)))
    if let value = field.value { writer.put(raw: value) }
  }

  static func field(_ reader: inout ByteReader) throws(MalformedBytes) -> SessionField {
    let piece = try Piece(&reader)
    return unsafe SessionField(name: Array(piece.name), value: piece.value.map { unsafe Array($0) })
  }

  /// A field, without a copy.
  @safe
  struct Piece {
    let whole: UnsafeRawBufferPointer
    let name: UnsafeRawBufferPointer
    let value: UnsafeRawBufferPointer?

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
      var look = reader
      let nameLength = Int(try look.byte())
      let valueLength = try look.word()
      guard nameLength > 0 else { throw MalformedBytes() }
      let valueBytes = valueLength == FieldList.gone ? 0 : Int(valueLength)
      unsafe whole = try reader.raw(5 + nameLength + valueBytes)
      unsafe name = try look.raw(nameLength)
      unsafe value = valueLength == FieldList.gone ? nil : try look.raw(valueBytes)
    }

    func isNamed(as other: Piece) -> Bool {
      unsafe name.count == other.name.count
        && name.elementsEqual(other.name)
    }
  }

  static func pieces(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) -> [Piece] {
    var reader = unsafe ByteReader(bytes)
    var pieces: [Piece] = []
    while reader.remaining > 0 { pieces.append(try Piece(&reader)) }
    return pieces
  }

  /// `state` with the fields of `patch` set or removed: its first `kept` bytes remain, and `rest`
  /// follows. Nil when it isn't a list of fields; the patch was checked before.
  static func patched(
    _ state: UnsafeRawBufferPointer, _ patch: [Piece]
  ) -> (kept: Int, rest: [UInt8])? {
    var writer = ByteWriter(capacity: 256)
    var isPlaced = Array(repeating: false, count: patch.count)
    var reader = unsafe ByteReader(state)
    // The end of the last field that has changed, up to which all is written.
    var changed: Int?
    var (kept, start) = (state.count, 0)
    // Existing fields keep their place, so that all nodes get the same bytes.
    while reader.remaining > 0 {
      guard let field = try? Piece(&reader) else { return nil }
      let end = state.count - reader.remaining
      defer { start = end }
      // The last one with that name counts.
      guard let position = patch.lastIndex(where: { $0.isNamed(as: field) }) else { continue }
      if let changed {
        unsafe writer.put(raw: UnsafeRawBufferPointer(rebasing: state[changed..<start]))
      } else {
        kept = start
      }
      changed = end
      if unsafe patch[position].value != nil, !isPlaced[position] {
        unsafe writer.put(raw: patch[position].whole)
      }
      isPlaced[position] = true
    }
    if let changed {
      unsafe writer.put(raw: UnsafeRawBufferPointer(rebasing: state[changed...]))
    }
    for (position, field) in patch.enumerated() where !isPlaced[position] {
      let isLast = patch.lastIndex { $0.isNamed(as: field) } == position
      if isLast, unsafe field.value != nil { unsafe writer.put(raw: field.whole) }
    }
    return (kept, writer.take())
  }
}

extension SessionField {
  /// Passes the name and the value of each field of a state, until `body` returns false. Returns
  /// false, without a call, for a state that isn't a list of fields.
  package static func visit(
    _ state: UnsafeRawBufferPointer,
    _ body: (_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool
  ) -> Bool {
    guard let pieces: [FieldList.Piece] = try? unsafe FieldList.pieces(state) else { return false }
    for piece in pieces {
      if let value = unsafe piece.value, unsafe !body(piece.name, value) { break }
    }
    return true
  }
}
