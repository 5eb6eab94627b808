import AloftHTTPCodec

extension HTTPResponse {
  /// Returns the response of `make`, or that for an error which a client may learn of.
  static func catching(_ make: () async throws -> HTTPResponse) async throws -> HTTPResponse {
    do {
      return try await make()
    } catch let error as HTTPError {
      return HTTPResponse(error)
    }
  }
}
