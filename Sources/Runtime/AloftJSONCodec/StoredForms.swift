internal import Synchronization

/// A type that isn't stored as its `Codable` conformance says.
package protocol JSONScalar {
  init(scalar decoder: TreeDecoder) throws
  func encode(scalar encoder: TreeEncoder) throws
}

extension JSONScalar where Self: FixedWidthInteger {
  package init(scalar decoder: TreeDecoder) throws { self = try decoder.integer() }
  package func encode(scalar encoder: TreeEncoder) throws {
    try encoder.encode(number: String(self))
  }
}

extension JSONScalar where Self: BinaryFloatingPoint & LosslessStringConvertible {
  package init(scalar decoder: TreeDecoder) throws {
    self = try decoder.number("a finite number") { Self($0).flatMap { $0.isFinite ? $0 : nil } }
  }

  /// By its shortest digits, and a whole number without a fraction.
  package func encode(scalar encoder: TreeEncoder) throws {
    var spelling: String = isNaN ? "nan" : description
    if spelling.hasSuffix(".0") { spelling.removeLast(2) }
    try encoder.encode(number: spelling)
  }
}

extension Int8: JSONScalar {}
extension Int16: JSONScalar {}
extension Int32: JSONScalar {}
extension Int64: JSONScalar {}
extension Int128: JSONScalar {}
extension UInt: JSONScalar {}
extension UInt8: JSONScalar {}
extension UInt16: JSONScalar {}
extension UInt32: JSONScalar {}
extension UInt64: JSONScalar {}
extension UInt128: JSONScalar {}
extension Float: JSONScalar {}
extension Double: JSONScalar {}

/// A collection of the standard library. Each of its elements is coded on its own, and a change
/// copies its storage if that is shared.
protocol JSONCollection {
  static var form: StoredForm { get }
}

extension Array: JSONCollection { static var form: StoredForm { .array } }
extension Set: JSONCollection { static var form: StoredForm { .set } }
extension Dictionary: JSONCollection { static var form: StoredForm { .dictionary } }

/// How the values of a type are stored.
enum StoredForm: UInt {
  case other, scalar, instance, array, set, dictionary

  /// Asking the runtime is slow. Each entry is the address of a type, with its form in the three
  /// lowest bits. It depends on no other memory, so any thread may replace it.
  private static let known: InlineArray<256, Atomic<UInt>> = .init { _ in Atomic(0) }

  @inline(__always)
  init(of type: Any.Type) {
    let address = UInt(bitPattern: ObjectIdentifier(type))
    let index = Int((address &* 0x9E37_79B9_7F4A_7C15) >> 56)
    let entry: UInt = Self.known[index].load(ordering: .relaxed)
    if entry & ~7 == address, let form = Self(rawValue: entry & 7) {
      self = form
    } else {
      self.init(asking: type)
      Self.known[index].store(address | rawValue, ordering: .relaxed)
    }
  }

  private init(asking type: Any.Type) {
    if let collection = type as? any JSONCollection.Type {
      self = collection.form
    } else {
      self = type is any JSONScalar.Type ? .scalar : type is AnyClass ? .instance : .other
    }
  }

  /// Applies if the value is encoded as an array.
  var order: JSONTree.Order { self == .set ? .values : self == .dictionary ? .keys : .positions }
}

/// The same value, for a caller that has compared the two types. A cast would ask the runtime.
@inline(__always)
func identical<Value, Same>(_ value: Value, as: Same.Type = Same.self) -> Same {
  precondition(Value.self == Same.self)
  return unsafe withUnsafePointer(to: value) { unsafe UnsafeRawPointer($0).load(as: Same.self) }
}
