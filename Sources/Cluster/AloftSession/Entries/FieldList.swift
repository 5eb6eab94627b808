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
