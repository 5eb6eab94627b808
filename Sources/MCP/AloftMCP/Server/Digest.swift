internal import AloftSystem

extension JSONText {
  /// 32 digits that are the same for the same value, however its members are ordered, and its
  /// strings and numbers spelled.
  package var digest: String {
    SHA256.hash(canonical.bytes).prefix(16).hexadecimal
  }

  private var canonical: JSON {
    switch kind {
    case .object:
      .object(members.sorted { $0.name < $1.name }.map { ($0.name, $0.value.canonical) })
    case .array: .array(elements.map(\.canonical))
    case .string: .string(string ?? "")
    // A double tells all numbers of up to 15 digits apart.
    case .number where range.count <= 15: number.map(JSON.number) ?? .text(self)
    default: .text(self)
    }
  }
}

extension JSON {
  var digest: String {
    let bytes: [UInt8] = bytes
    return JSONText(bytes: bytes, range: 0..<bytes.count).digest
  }
}
