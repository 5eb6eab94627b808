public import AloftHTTP
public import AloftHTTPCodec
internal import AloftJSONCodec

extension HTTPRequest {
  /// Reads the body as JSON. Fields that the type doesn't have are ignored.
  ///
  /// ```swift
  /// let note = try await request.decode(as: Note.self)
  /// ```
  /// - Throws: An `HTTPError`: 400 with the name of the field that is missing or invalid, 415
  ///   unless the content type is JSON, and 413 above the route's `bodyBytesMax`, which is 1 MiB
  ///   here by default. Also throws the errors of `HTTPBody.collect`, and the type's own errors.
  public func decode<Value: Decodable>(as type: Value.Type) async throws -> Value {
    // A page of another site can send this type only after a CORS preflight request.
    let given: String = mediaType
    guard given == "application/json" || given.hasPrefix("application/") && given.hasSuffix("+json")
    else { throw HTTPError(.unsupportedMediaType, "the content-type must be application/json") }
    let bytes: [UInt8] = try await body.collectAndKeep(upTo: decodedBytesMax)
    do {
      return try JSONTree(parsing: bytes, in: 0..<bytes.count).value(type)
    } catch let fault as JSONFault {
      throw HTTPError(.badRequest, "the body isn't JSON: \(fault)")
    } catch let error as DecodingError {
      throw HTTPError(.badRequest, Self.reason(for: error))
    }
  }

  /// Returns the decoder's own sentence, which begins with the field. The sentence of any other
  /// initializer isn't meant for clients, so only the field is named then.
  private static func reason(for error: DecodingError) -> String {
    let (path, sentence): ([any CodingKey], String) =
      switch error {
      case .keyNotFound(let key, let context):
        (context.codingPath + [key], context.debugDescription)
      case .typeMismatch(_, let context), .valueNotFound(_, let context),
        .dataCorrupted(let context):
        (context.codingPath, context.debugDescription)
      @unknown default: ([], "")
      }
    let subject: String = path.isEmpty ? "the value" : "'\(PathKey.place(path))'"
    let isOwn: Bool =
      sentence.hasPrefix(subject + " must be ") || sentence == subject + " is missing"
    return isOwn ? sentence : subject + " is invalid"
  }
}

extension HTTPResponse {
  /// Returns a response whose body is `value` as JSON.
  /// - Throws: An `EncodingError`, also for a value that JSON can't express, such as infinity.
  public static func json(_ value: some Encodable, _ status: HTTPStatus = .ok) throws
    -> HTTPResponse
  {
    HTTPResponse(status, as: .json, body: try JSONCoding.bytes(value))
  }
}
