import AloftEngine
import AloftHTTPCodec

extension HTTPResponse {
  /// Returns 503 with `Retry-After` for an error that may be retried, without that error's text.
  static func retry(after error: any Error) -> HTTPResponse? {
    guard (error as? any RetryableError)?.isRetryable == true else { return nil }
    return .unavailable("the service is unavailable; try again\n")
  }

  /// Returns the response of `make`, or that for an error which a client may learn of.
  static func catching(_ make: () async throws -> HTTPResponse) async throws -> HTTPResponse {
    do {
      return try await make()
    } catch let error as HTTPError {
      return HTTPResponse(error)
    } catch {
      guard let response: HTTPResponse = retry(after: error) else { throw error }
      return response
    }
  }
}
