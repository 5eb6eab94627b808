package import AloftSession

extension SessionContents {
  /// The fields that patches have written, by name.
  package func decodeFields() throws -> [String: [UInt8]] { try SessionField.decode(state) }
}

extension SessionField {
  /// The fields of a state, by name.
  package static func decode(_ state: [UInt8]) throws -> [String: [UInt8]] {
    var fields: [String: [UInt8]] = [:]
    let isList: Bool = unsafe state.withUnsafeBytes { bytes in
      unsafe visit(bytes) { name, value in
        unsafe fields[String(decoding: name, as: UTF8.self)] = Array(value)
        return true
      }
    }
    guard isList else { throw SessionFailure(.invalid, "the state is not a list of fields") }
    return fields
  }
}
