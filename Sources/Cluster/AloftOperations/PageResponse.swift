internal import AloftHTTP
internal import AloftHTTPCodec
internal import AloftSystem

extension HTTPResponse {
  /// A line of text from the operators' server.
  static func line(_ status: HTTPStatus, _ text: String) -> HTTPResponse {
    HTTPResponse(status, .page(status), body: Array((text + "\n").utf8))
  }
}

extension HTTPFields {
  /// Those of a response from the operators' server.
  static func page(_ status: HTTPStatus, type: String = "text/plain; charset=utf-8") -> HTTPFields {
    var fields: HTTPFields = [
      "Date": TimeOfDay.httpDate(seconds: Int(Journal.wallClock() / 1_000)),
      "Content-Type": type, "Cache-Control": "no-store", "X-Content-Type-Options": "nosniff",
    ]
    if status == .methodNotAllowed || status == .noContent {
      fields.add("Allow", "GET, HEAD, OPTIONS")
    }
    // nginx would keep events back until it has a page of them.
    if type == "text/event-stream" { fields.add("X-Accel-Buffering", "no") }
    if status == .ok {
      // The page contains its script and style, and loads nothing else.
      fields.add(
        "Content-Security-Policy",
        "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; "
          + "connect-src 'self'; frame-ancestors 'none'")
    }
    return fields
  }
}
