package import AloftJSONCodec
package import FoundationEssentials

extension Data: JSONScalar {
  package init(scalar decoder: TreeDecoder) throws {
    self = try decoder.string("Base64") { Data(base64Encoded: $0) }
  }

  package func encode(scalar encoder: TreeEncoder) throws {
    try encoder.encode(base64EncodedString())
  }
}

extension URL: JSONScalar {
  package init(scalar decoder: TreeDecoder) throws {
    self = try decoder.string("a URL") { URL(string: $0) }
  }

  package func encode(scalar encoder: TreeEncoder) throws { try encoder.encode(absoluteString) }
}

/// Digit for digit, never through a `Double`.
extension Decimal: JSONScalar {
  package init(scalar decoder: TreeDecoder) throws {
    self = try decoder.number("a number with an exponent up to 127") {
      $0 == "NaN" ? .nan : Decimal(string: $0)
    }
  }

  package func encode(scalar encoder: TreeEncoder) throws {
    var spelling: String = description
    // 1.50 equals 1.5.
    while spelling.utf8.contains(UInt8(ascii: ".")), spelling.last == "0" || spelling.last == "." {
      spelling.removeLast()
    }
    try encoder.encode(number: spelling)
  }
}
