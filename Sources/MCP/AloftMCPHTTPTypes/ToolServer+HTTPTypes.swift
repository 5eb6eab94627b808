internal import AloftHTTP
public import AloftMCP
public import HTTPTypes

extension ToolServer {
  /// A response for another web framework to send.
  public struct RouteResponse: Sendable {
    private let response: AloftHTTP.HTTPResponse

    fileprivate init(_ response: AloftHTTP.HTTPResponse) { self.response = response }

    /// Status and headers.
    public var head: HTTPTypes.HTTPResponse {
      var head: HTTPTypes.HTTPResponse = .init(status: .init(code: response.status.code))
      for (name, value) in response.fields {
        guard let name = HTTPField.Name(name) else { continue }
        head.headerFields.append(HTTPField(name: name, value: value))
      }
      return head
    }

    /// The length of the body; nil for a stream of events.
    public var contentLength: Int? { response.bytes?.count }

    /// Hands the body to `write`, part by part. Call it exactly once. A stream ends when `write`
    /// throws or the task is cancelled, and with it a call that belongs to no session.
    public func writeBody(_ write: ([UInt8]) async throws -> Void) async throws {
      try await response.writeBody(write)
    }
  }

  /// Answers a request that another web framework has received (Streamable HTTP). Route GET, POST,
  /// DELETE and OPTIONS here. No `Runtime` is needed.
  ///
  /// - Parameters:
  ///   - request: its method, path and headers.
  ///   - options: sessions, authorization and limits.
  ///   - body: collects the body, up to the number of bytes that it is given. It isn't called for a
  ///     request that is refused by its headers.
  /// - Returns: what to send.
  /// - Throws: what `body` or the check of a token throws; `CancellationError`.
  public func respond(
    to request: HTTPTypes.HTTPRequest, options: HTTPOptions = HTTPOptions(),
    body: @escaping @Sendable (_ bytesMax: Int) async throws -> [UInt8]
  ) async throws -> RouteResponse {
    var fields: AloftHTTP.HTTPFields = [:]
    for field in request.headerFields { fields.add(field.name.canonicalName, field.value) }
    if let authority = request.authority { fields["host"] = authority }
    let converted: AloftHTTP.HTTPRequest = AloftHTTP.HTTPRequest(
      HTTPMethod(request.method.rawValue), request.path ?? "/", fields: fields
    ) { try await body(options.messageBytesMax) }
    do {
      return RouteResponse(try await respond(to: converted, options: options))
    } catch let error as HTTPError {
      return RouteResponse(AloftHTTP.HTTPResponse(error))
    }
  }
}
