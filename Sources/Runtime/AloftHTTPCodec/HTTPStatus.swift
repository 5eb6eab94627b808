/// A status code (RFC 9110, 15): 100 to 599.
public struct HTTPStatus: Hashable, Sendable, CustomStringConvertible {
  /// The three digits.
  public let code: Int

  /// Any code. Traps outside of 100 to 599, which no client would understand.
  public init(_ code: Int) {
    guard 100...599 ~= code else { fatalError("status \(code): codes are from 100 to 599") }
    self.code = code
  }

  /// 101: what follows is another protocol.
  public static let switchingProtocols = HTTPStatus(101)
  /// 200: done, with an answer.
  public static let ok = HTTPStatus(200)
  /// 201: made; `location` says where.
  public static let created = HTTPStatus(201)
  /// 202: taken on, and not done yet.
  public static let accepted = HTTPStatus(202)
  /// 204: done, without a body.
  public static let noContent = HTTPStatus(204)
  /// 303: see `location`, by GET.
  public static let seeOther = HTTPStatus(303)
  /// 304: what the client has is still right.
  public static let notModified = HTTPStatus(304)
  /// 307: the same request belongs to `location`.
  public static let temporaryRedirect = HTTPStatus(307)
  /// 308: the same, from now on.
  public static let permanentRedirect = HTTPStatus(308)
  /// 400: the request isn't one.
  public static let badRequest = HTTPStatus(400)
  /// 401: say who you are.
  public static let unauthorized = HTTPStatus(401)
  /// 403: not for you.
  public static let forbidden = HTTPStatus(403)
  /// 404: nothing is there.
  public static let notFound = HTTPStatus(404)
  /// 405: there is something, but not for this method; `allow` lists those that are.
  public static let methodNotAllowed = HTTPStatus(405)
  /// 408: the request took too long to arrive.
  public static let requestTimeout = HTTPStatus(408)
  /// 409: it doesn't fit what is there.
  public static let conflict = HTTPStatus(409)
  /// 413: the body is above the limit.
  public static let contentTooLarge = HTTPStatus(413)
  /// 414: the target is above the limit.
  public static let targetTooLong = HTTPStatus(414)
  /// 415: not in this format.
  public static let unsupportedMediaType = HTTPStatus(415)
  /// 417: an `expect` other than `100-continue`.
  public static let expectationFailed = HTTPStatus(417)
  /// 422: understood, and not possible.
  public static let unprocessableContent = HTTPStatus(422)
  /// 426: by another protocol alone; `upgrade` names it.
  public static let upgradeRequired = HTTPStatus(426)
  /// 429: too many requests in this time.
  public static let tooManyRequests = HTTPStatus(429)
  /// 431: the header is above a limit.
  public static let headerTooLarge = HTTPStatus(431)
  /// 500: the server's own fault.
  public static let internalServerError = HTTPStatus(500)
  /// 501: a method or a coding that the server doesn't have.
  public static let notImplemented = HTTPStatus(501)
  /// 503: not now.
  public static let serviceUnavailable = HTTPStatus(503)
  /// 505: another major version of HTTP.
  public static let versionNotSupported = HTTPStatus(505)

  /// The words that go with the code; empty for one that isn't registered.
  public var phrase: String {
    switch code {
    case 100: "Continue"
    case 101: "Switching Protocols"
    case 200: "OK"
    case 201: "Created"
    case 202: "Accepted"
    case 204: "No Content"
    case 206: "Partial Content"
    case 301: "Moved Permanently"
    case 302: "Found"
    case 303: "See Other"
    case 304: "Not Modified"
    case 307: "Temporary Redirect"
    case 308: "Permanent Redirect"
    case 400: "Bad Request"
    case 401: "Unauthorized"
    case 403: "Forbidden"
    case 404: "Not Found"
    case 405: "Method Not Allowed"
    case 406: "Not Acceptable"
    case 408: "Request Timeout"
    case 409: "Conflict"
    case 410: "Gone"
    case 412: "Precondition Failed"
    case 413: "Content Too Large"
    case 414: "URI Too Long"
    case 415: "Unsupported Media Type"
    case 416: "Range Not Satisfiable"
    case 417: "Expectation Failed"
    case 422: "Unprocessable Content"
    case 426: "Upgrade Required"
    case 429: "Too Many Requests"
    case 431: "Request Header Fields Too Large"
    case 500: "Internal Server Error"
    case 501: "Not Implemented"
    case 502: "Bad Gateway"
    case 503: "Service Unavailable"
    case 504: "Gateway Timeout"
    case 505: "HTTP Version Not Supported"
    default: ""
    }
  }

  public var description: String { phrase.isEmpty ? "\(code)" : "\(code) \(phrase)" }

  /// Whether an answer of this status ends with its head (RFC 9112, 6.3).
  package var hasNoBody: Bool { code < 200 || code == 204 || code == 304 }
}

/// A refusal: a status, and a sentence for whoever reads the answer. A handler may throw one, too.
public struct HTTPError: Error, Hashable, Sendable, CustomStringConvertible {
  /// What the client is answered with.
  public let status: HTTPStatus
  /// The body of that answer.
  public let reason: String

  /// An answer for a handler to throw.
  public init(_ status: HTTPStatus, _ reason: String) {
    self.status = status
    self.reason = reason
  }

  public var description: String { "\(status): \(reason)" }

  static let bareLineFeed = HTTPError(
    .badRequest, "a line ends with LF alone; lines of HTTP end with CR LF")

  package static func tooManyFields(_ max: Int) -> HTTPError {
    HTTPError(.headerTooLarge, "more than \(max) header fields")
  }
}

/// A request's method. Methods are told apart by case (RFC 9110, 9.1).
public struct HTTPMethod: Hashable, Sendable, ExpressibleByStringLiteral, CustomStringConvertible {
  /// The method as it is sent.
  public let name: String

  /// A method by its name.
  public init(_ name: String) { self.name = name }

  public init(stringLiteral value: String) { name = value }

  /// What is there, without changing it.
  public static let get: HTTPMethod = "GET"
  /// The same, of which the head alone is sent.
  public static let head: HTTPMethod = "HEAD"
  /// What the target makes of the body.
  public static let post: HTTPMethod = "POST"
  /// The body becomes what is there.
  public static let put: HTTPMethod = "PUT"
  /// The body changes what is there.
  public static let patch: HTTPMethod = "PATCH"
  /// Nothing is to be there any more.
  public static let delete: HTTPMethod = "DELETE"
  /// What is possible with the target.
  public static let options: HTTPMethod = "OPTIONS"
  /// A tunnel through a proxy, which `HTTPServer` isn't: it answers 501 by itself.
  public static let connect: HTTPMethod = "CONNECT"

  public var description: String { name }
}
