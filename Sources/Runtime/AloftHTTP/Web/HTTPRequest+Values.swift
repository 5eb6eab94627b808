import AloftHTTPCodec

extension HTTPRequest {
  /// The decoded parameters of the route's path. A wildcard without a name is called `*`.
  public var parameters: HTTPParameters {
    HTTPParameters(kind: "path parameter", pairs: route?.pattern.parameters(of: head) ?? [])
  }

  /// The query, decoded as the URL standard says. Each use of this property decodes it again.
  public var queryParameters: HTTPParameters {
    HTTPParameters(
      kind: "query parameter", pairs: URLEncoding.pairs(Array((query ?? "").utf8)[...]))
  }

  /// The cookies, whose values are percent-decoded. This reverses `HTTPResponse.setCookie`.
  public var cookies: HTTPParameters {
    var pairs: [(name: String, value: String)] = []
    for field in fields.values(of: "cookie") {
      for cookie in Array(field.utf8).split(separator: UInt8(ascii: ";")) {
        guard let sign: Int = cookie.firstIndex(of: UInt8(ascii: "=")) else { continue }
        let name = String(decoding: cookie[..<sign].drop { $0 <= 0x20 }, as: UTF8.self)
        pairs.append((name, URLEncoding.text(cookie[(sign + 1)...])))
      }
    }
    return HTTPParameters(kind: "cookie", pairs: pairs)
  }

  /// A decoded field takes far more memory than the two bytes that it needs in a body.
  private static let formFieldsMax: Int = 10_000

  /// Reads the body as an HTML form, which is decoded as the URL standard says.
  /// - Throws: An `HTTPError`: 415 unless the type is `application/x-www-form-urlencoded`, and 413
  ///   above 10,000 fields or the route's `bodyBytesMax`, which is 1 MiB here by default. Also
  ///   throws the errors of `HTTPBody.collect`.
  public func form() async throws -> HTTPParameters {
    let type: String = "application/x-www-form-urlencoded"
    guard mediaType == type else {
      throw HTTPError(.unsupportedMediaType, "the content-type must be \(type)")
    }
    let bytes: [UInt8] = try await body.collectAndKeep(upTo: decodedBytesMax)
    guard bytes.count(where: { $0 == UInt8(ascii: "&") }) < Self.formFieldsMax else {
      throw HTTPError(.contentTooLarge, "the form has more than \(Self.formFieldsMax) fields")
    }
    return HTTPParameters(kind: "form field", pairs: URLEncoding.pairs(bytes[...]))
  }

  /// The limit of a body that is decoded in memory.
  package var decodedBytesMax: Int { route?.bodyBytesMax ?? 1 << 20 }

  /// The `content-type` in lower case, without its parameters. Empty if there is none.
  package var mediaType: String {
    let field: String = fields["content-type"] ?? ""
    return String(field.utf8.prefix { $0 != UInt8(ascii: ";") && $0 > 0x20 })?.lowercased() ?? ""
  }
}
