/// A parameter or a column, in PostgreSQL's binary format. Null is read as no bytes.
struct PostgresValue {
  let bytes: [UInt8]

  static func bytes(_ bytes: [UInt8]) -> PostgresValue { PostgresValue(bytes: bytes) }

  static func text(_ text: String) -> PostgresValue { .bytes(Array(text.utf8)) }

  static func boolean(_ value: Bool) -> PostgresValue { .bytes([value ? 1 : 0]) }

  /// The same 64 bits, which are signed there.
  static func bigint(_ value: some FixedWidthInteger) -> PostgresValue {
    .bytes(bigEndian(UInt64(truncatingIfNeeded: value)))
  }

  static func bits(_ bytes: [UInt8]) -> PostgresValue {
    .bytes(bigEndian(UInt32(8 * bytes.count)) + bytes)
  }

  static func bigints(_ values: [Int]) -> PostgresValue {
    array(values.map { bigint($0).bytes }, type: 20)
  }

  static func byteStrings(_ values: [[UInt8]]) -> PostgresValue { array(values, type: 17) }

  private static func array(_ elements: [[UInt8]], type: UInt32) -> PostgresValue {
    // One dimension, no nulls, the elements' type, their number, and the first subscript.
    var bytes: [UInt8] = [1, 0, type, UInt32(elements.count), 1].flatMap(bigEndian)
    bytes.reserveCapacity(elements.reduce(bytes.count) { $0 + 4 + $1.count })
    for element in elements {
      bytes += bigEndian(UInt32(element.count))
      bytes += element
    }
    return .bytes(bytes)
  }

  private static func bigEndian(_ value: some FixedWidthInteger) -> [UInt8] {
    unsafe withUnsafeBytes(of: value.bigEndian) { unsafe Array($0) }
  }

  /// Of an integer of any width, or a boolean.
  var number: UInt64 { bytes.reduce(0) { $0 << 8 | UInt64($1) } }

  var text: String { String(decoding: bytes, as: UTF8.self) }
}
