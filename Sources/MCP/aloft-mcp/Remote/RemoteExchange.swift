import Aloft
import AloftMCP

/// A message for a remote server until its response has come, or the stream of the server's own
/// messages. Either can take several HTTP requests, one after the other.
final class RemoteExchange {
  private static let pauseMax: Duration = .seconds(30)
  static let errorBytesMax: Int = 1_000

  /// Empty for a response, and for the stream.
  let method: String
  /// The id of a request.
  let number: Int?
  let message: [UInt8]
  var fields: [String: String] = [:]
  var isSettled: Bool = false
  /// The server has answered it with a stream of events.
  var hasStreamed: Bool = false
  /// HTTP requests in a row that have brought nothing.
  var failureCount: Int = 0
  /// How often it was sent again because it had met a replica of another revision.
  var detourCount: Int = 0
  var timer: LoopTimer?
  /// The status with which the server's own stream was last refused.
  var refusal: Int?
  /// How its last HTTP request has failed.
  var failure: OutboundRequest.Failure?

  /// The current HTTP request, and what it has brought.
  var request: OutboundRequest?
  var head: OutboundRequest.Head?
  var body: [UInt8] = []
  /// The data of the last event, if that is short enough for an error.
  var lastEvent: [UInt8] = []
  var events: ServerSentEvents

  init(_ json: JSON?, bytesMax: Int) {
    method = json?["method"]?.asString ?? ""
    number = method.isEmpty ? nil : json?["id"]?.asInteger
    message = json?.bytes ?? []
    events = ServerSentEvents(bytesMax: bytesMax)
  }

  /// How long the next HTTP request waits.
  var pause: Duration {
    let backoff: Duration = .milliseconds(50) * (1 << min(failureCount, 10))
    return min(max(backoff, events.retry ?? .zero), Self.pauseMax)
  }

  /// The JSON-RPC error in the body, whatever its id is.
  var error: JSONText? {
    (try? JSONScanner.check(body))?["error"].flatMap { $0["code"]?.integer == nil ? nil : $0 }
  }

  /// The error has the request's id, and so may be a handler's own.
  var hasOwnError: Bool {
    number != nil && error != nil && (try? JSONScanner.check(body))?["id"]?.integer == number
  }

  /// The specification's status for a session that is gone, or that of credentials which are void.
  var isSessionUnknown: Bool { !hasOwnError && (head?.status == 404 || head?.status == 401) }

  /// A refusal that names the session, and is no handler's own error.
  private var isRefusedForSession: Bool {
    [400, 403, 410].contains(head?.status) && !hasOwnError && isAboutSession
  }

  /// A server's transport has refused the message for want of a session, before any handler saw it.
  /// This is stricter than `wasDisowned`, because no failed test of the session backs it up.
  var lacksSession: Bool {
    isRefusedForSession && head?.status == 400
      && [-32_000, -32_600].contains(error?["code"]?.integer)
  }

  /// Whether the server has refused the message for its session, and so hasn't acted on it.
  /// - Parameter proof: the harmless request by which the session is known to be gone.
  func wasDisowned(like proof: RemoteExchange?) -> Bool {
    guard let status = head?.status, 400..<500 ~= status else { return false }
    let code: Int? = error?["code"]?.integer
    if hasOwnError {
      return status == 404 && isAboutSession && [-32_000, -32_001, -32_600].contains(code)
    }
    return isSessionUnknown || isRefusedForSession
      || proof?.head?.status == status && proof?.error?["code"]?.integer == code
  }

  /// The server's words say that the session is gone, but not that the message hasn't run.
  var isSessionInDoubt: Bool {
    let message: JSONText? = try? JSONScanner.check(lastMessage)
    guard message?["method"] == nil, message?["id"]?.integer == nil else { return false }
    let words: String = text
    return words.contains("session")
      && ["not found", "unknown", "expired", "invalid", "no valid"].contains { words.contains($0) }
  }

  private var isAboutSession: Bool { text.contains("session") }
  private var lastMessage: [UInt8] { head?.isEventStream == true ? lastEvent : body }
  private var text: String {
    String(decoding: lastMessage.prefix(Self.errorBytesMax), as: UTF8.self).lowercased()
  }
}
