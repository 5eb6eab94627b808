/// The cases of an enumeration without associated values, also if it isn't `CaseIterable`, as most
/// `Codable` ones and all synthesized `CodingKeys` aren't. Nil for any other type.
///
/// Swift numbers such cases from 0, and gives `nil` of the optional type the next number (the ABI's
/// TypeLayout.rst, "C-Like Enums"). Cases with associated values come first, so number 0 shows
/// whether there are any.
func enumerationCases<Value>(of _: Value.Type) -> [Value]? {
  guard _isPOD(Value.self), MemoryLayout<Value?>.size == 1 else {
    guard let listed = (Value.self as? any CaseIterable.Type).map({ listedCases($0) }),
      !listed.isEmpty, listed.allSatisfy(isPlainCase)
    else { return nil }
    return listed as? [Value]
  }
  // An enumeration without cases has no value to look at.
  if MemoryLayout<Value>.size == 0, !(Value.self is any RawRepresentable.Type) { return nil }
  let count: UInt8 = unsafe unsafeBitCast(Value?.none, to: UInt8.self)
  var cases: [Value] = []
  for number in 0..<count {
    guard let value = unsafe unsafeBitCast(number, to: Value?.self), isPlainCase(value) else {
      return nil
    }
    cases.append(value)
  }
  return cases
}

private func listedCases<Value: CaseIterable>(_: Value.Type) -> [Any] { Array(Value.allCases) }

private func isPlainCase(_ value: Any) -> Bool {
  let mirror: Mirror = Mirror(reflecting: value)
  return mirror.displayStyle == .enum && mirror.children.isEmpty
}
