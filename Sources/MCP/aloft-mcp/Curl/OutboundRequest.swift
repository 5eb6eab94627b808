import AloftMCP

/// An HTTP request of the gateway, and who gets its response.
final class OutboundRequest {
  enum Method: String {
    case get = "GET"
    case post = "POST"
    case delete = "DELETE"
  }

  struct Head {
    /// Beyond a day a `Retry-After` is taken for a mistake.
    private static let waitSecondsMax: Int = 86_400

    var status: Int = 0
    /// By their names in lower case.
    var fields: [String: String] = [:]

    var isSuccess: Bool { 200..<300 ~= status }
    var isEventStream: Bool {
      isSuccess && fields["content-type"]?.lowercased().hasPrefix("text/event-stream") == true
    }
    /// The server wants credentials, a payment or a pause, whatever the request is.
    var isDenial: Bool { [401, 402, 403, 407, 429, 451].contains(status) }
    /// The status says that the server hasn't acted on the request.
    var isRefusal: Bool { isDenial || [404, 405, 406, 410, 413, 414, 415, 431].contains(status) }

    /// RFC 9110, section 10.2.3. A date counts from the server's own clock.
    var retryAfter: Duration? {
      guard !isSuccess, let text = fields["retry-after"] else { return nil }
      let now: Int = fields["date"].flatMap(Self.date) ?? WallClock.milliseconds / 1_000
      let seconds: Double? = Double(text) ?? Self.date(text).map { Double($0 - now) }
      guard let seconds, seconds > 0 else { return nil }
      return .seconds(Int(min(seconds.rounded(.up), Double(Self.waitSecondsMax))))
    }

    /// An HTTP date in seconds since 1970.
    static func date(_ text: String) -> Int? {
      let seconds: Int? = try? unsafe LibCurl.shared.get().parseDate(text, nil)
      return seconds == -1 ? nil : seconds
    }
  }

  struct Failure {
    let reason: String
    /// False if no byte of the request has left.
    let mayHaveArrived: Bool
  }

  enum Event {
    case head(Head)
    case body([UInt8])
    /// The last event; nil if the response is complete.
    case end(Failure?)
  }

  let method: Method
  let fields: [String: String]
  let body: [UInt8]
  /// Changes with a redirect.
  var url: RemoteURL
  var redirectCount: Int = 0
  /// For the whole exchange; nil sets no limit.
  var timeout: Duration?
  var allowsProxy: Bool = true
  var cookies: CookieJar?
  /// It takes none of the connections that libcurl has kept.
  var needsNewConnection: Bool = false
  /// Nil once it has ended or is cancelled.
  var onEvent: ((Event) -> Void)?
  weak var handle: CurlHandle?

  init(_ method: Method, _ url: RemoteURL, fields: [String: String], body: [UInt8] = []) {
    self.method = method
    self.url = url
    self.fields = fields
    self.body = body
  }

  /// It has a connection to itself.
  var closesConnection: Bool { fields["connection"] == "close" }

  /// RFC 9110, sections 5.1 and 5.5. libcurl would send a line end as it is.
  static func isField(name: String, value: String) -> Bool {
    func isOfTokens(_ letter: Character) -> Bool {
      Variables.isOfNames(letter) || "!#$%&'*+-.^`|~".contains(letter)
    }
    return !name.isEmpty && name.allSatisfy(isOfTokens)
      && value.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F || $0 == 0x09 }
  }
}
