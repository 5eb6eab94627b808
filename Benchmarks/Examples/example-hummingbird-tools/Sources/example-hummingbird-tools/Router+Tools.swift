import AloftMCP
import AloftMCPHTTPTypes
import Hummingbird

extension Router {
  /// Serves tools at `path`, and the document that tells clients where to get a token.
  func add(_ tools: ToolServer, at path: String, options: ToolServer.HTTPOptions) {
    @Sendable func respond(_ request: Request, _: Context) async throws -> Response {
      let response = try await tools.respond(to: request.head, options: options) { bytesMax in
        Array(try await request.body.collect(upTo: bytesMax).readableBytesView)
      }
      let body = ResponseBody(contentLength: response.contentLength) { writer in
        try await response.writeBody { try await writer.write(ByteBuffer(bytes: $0)) }
        try await writer.finish(nil)
      }
      return Response(status: response.head.status, headers: response.head.headerFields, body: body)
    }
    for method: HTTPRequest.Method in [.get, .post, .delete, .options] {
      on(RouterPath(path), method: method, use: respond)
    }
    get(RouterPath(ToolServer.Authorization.metadataPath + path), use: respond)
  }
}
