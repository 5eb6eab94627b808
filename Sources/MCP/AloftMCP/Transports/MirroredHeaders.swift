internal import AloftHTTP

/// Header fields that repeat what the message says, for proxies that don't read it.
package struct MirroredHeaders {
  let revision: String?
  private let fields: HTTPFields

  init(_ fields: HTTPFields) {
    self.fields = fields
    revision = fields["mcp-protocol-version"]
  }

  var isModern: Bool { revision.map(Revision.modern.contains) ?? false }

  /// The priming event has no data, which older clients take for a fault.
  var isPrimed: Bool { revision.map { $0 >= "2025-11-25" } ?? false }

  /// A field that differs is an error, since a proxy may have decided by it.
  /// - Parameter isStrict: so is one that is missing. Some bridges leave them out.
  func check(_ request: Request, isStrict: Bool = false) throws(ProtocolError) {
    guard let stated = request.revision else {
      if isStrict, isModern {
        throw .invalidParams("'_meta' must have \(Request.prefix)protocolVersion")
      }
      if let revision, !Revision.legacy.contains(revision), !Revision.modern.contains(revision) {
        throw .unsupported(revision, Revision.modern + Revision.legacy)
      }
      return
    }
    let named =
      switch request.method {
      case "resources/read": "uri"
      case "tasks/get", "tasks/update", "tasks/cancel": "taskId"
      default: "name"
      }
    let target = request.params?[named]
    try compare("MCP-Protocol-Version", revision, stated, isStrict)
    try compare("Mcp-Method", fields["mcp-method"], request.method, isStrict)
    if let target = target?.string {
      try compare("Mcp-Name", fields["mcp-name"].map(Self.decode), target, isStrict)
    }
  }

  private func compare(
    _ field: String, _ value: String?, _ expected: String, _ isStrict: Bool
  ) throws(ProtocolError) {
    if value == expected || value == nil && !isStrict { return }
    let given = value.map { "'\($0)'" } ?? "missing"
    throw .init(code: -32020, message: "\(field) is \(given), but the message says '\(expected)'")
  }

  /// Texts that don't fit a header field come as `=?base64?...?=`. Wrong ones stay as they are, and
  /// so differ from what the message says.
  package static func decode(_ value: String) -> String {
    guard value.hasPrefix("=?base64?"), value.hasSuffix("?="), value.utf8.count >= 11 else {
      return value
    }
    let letters = Array(value.utf8.dropFirst(9).dropLast(2))
    let padding = letters.reversed().prefix { $0 == UInt8(ascii: "=") }.count
    guard letters.count % 4 == 0, padding <= 2 else { return value }
    var bytes: [UInt8] = []
    var bits: UInt32 = 0
    for (index, letter) in letters.dropLast(padding).enumerated() {
      guard let digit = digit(letter) else { return value }
      bits = bits << 6 | digit
      if index % 4 > 0 {
        bytes.append(UInt8(truncatingIfNeeded: bits >> UInt32(6 - 2 * (index % 4))))
      }
    }
    return String(validating: bytes, as: UTF8.self) ?? value
  }

  private static func digit(_ byte: UInt8) -> UInt32? {
    switch byte {
    case UInt8(ascii: "A")...UInt8(ascii: "Z"): UInt32(byte - UInt8(ascii: "A"))
    case UInt8(ascii: "a")...UInt8(ascii: "z"): UInt32(byte - UInt8(ascii: "a")) + 26
    case UInt8(ascii: "0")...UInt8(ascii: "9"): UInt32(byte - UInt8(ascii: "0")) + 52
    case UInt8(ascii: "+"): 62
    case UInt8(ascii: "/"): 63
    default: nil
    }
  }
}
