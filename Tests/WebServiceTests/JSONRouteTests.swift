import Aloft
import AloftClientCore
import AloftHTTP
import AloftHTTPCodec
import AloftJSON
import Testing

/// JSON bodies and failures of sessions get the statuses that the guide names.
@Suite(.timeLimit(.minutes(2))) struct JSONRouteTests {
  private struct Order: Codable {
    enum Size: String, Codable { case small, large }
    struct Line: Codable { let count: UInt8 }

    let size: Size
    let lines: [Line]
  }

  private static func post(_ body: String, as type: String = "application/json") async throws
    -> String
  {
    let router = HTTPRouter()
    router.post(bodyBytesMax: 100) { try .json(await $0.decode(as: Order.self), .created) }
    let response: HTTPResponse = try await router.respond(
      to: HTTPRequest(.post, "/", fields: ["content-type": type], body: Array(body.utf8)))
    #expect(
      (response.fields["content-type"] == "application/json") == (response.status == .created))
    return "\(response.status.code) " + String(decoding: response.bytes ?? [], as: UTF8.self)
  }

  @Test(
    "A bad body gets 400 with the name of the field",
    arguments: [
      (#"{"size":"small"}"#, "'lines' is missing"), ("[]", "the value must be an object"),
      (#"{"size":"huge","lines":[]}"#, "'size' is invalid"),
      (#"{"size":null,"lines":[]}"#, "'size' must be a string"),
      (#"{"size":"small","lines":[{"count":1},{}]}"#, "'lines[1].count' is missing"),
      (#"{"size":"small","lines":[{"count":256}]}"#, "'lines[0].count' must be a whole number"),
      ("", "the body isn't JSON"), (#"{"size""#, "the body isn't JSON"),
    ])
  func badBodies(body: String, reason: String) async throws {
    #expect(try await Self.post(body).hasPrefix("400 " + reason))
  }

  @Test("A body needs a JSON type, and must be within the route's limit")
  func bodies() async throws {
    let body: String = #"{"lines":[{"count":2}],"size":"large"}"#
    for type in ["application/json; charset=utf-8", "application/merge-patch+json"] {
      let answer: String = try await Self.post(body, as: type)
      #expect(answer.hasPrefix("201 {") && answer.contains(#""lines":[{"count":2}]"#))
    }
    #expect(try await Self.post(body, as: "text/plain;application/json").hasPrefix("415"))
    #expect(try await Self.post(body + String(repeating: " ", count: 100)).hasPrefix("413"))
  }

  @Test(
    "A session's failure becomes 503 only if it may be retried, and its text stays private",
    arguments: [
      (SessionFailure.Code.busy, 503), (.notAccepting, 503), (.uncertain, 503), (.weaker, 503),
      (.limit, 500), (.forbidden, 500),
    ])
  func failures(code: SessionFailure.Code, status: Int) async throws {
    let router = HTTPRouter()
    router.get { _ in throw SessionFailure(code, "secret") }
    var options = HTTPServer.Options()
    options.onUncaughtError = { _ in #expect(status == 500) }
    try await Runtime.with { runtime in
      let listener: Listener = try await runtime.listen(
        on: .init("127.0.0.1", 0), handler: HTTPServer(options, router: router))
      let connection: AsyncConnection = try await runtime.connect(to: listener.address)
      try await connection.write("GET / HTTP/1.0\r\n\r\n")
      var answer: String = ""
      for try await part in connection.messages { answer += String(decoding: part, as: UTF8.self) }
      await connection.close()
      #expect(answer.hasPrefix("HTTP/1.1 \(status)") && !answer.contains("secret"))
      #expect(answer.contains("retry-after: 1") == (status == 503))
    }
  }
}
