internal import AloftHTTP
internal import AloftSystem

/// A call whose stream was in a process that is gone. The ids of its events end with its request's
/// id, as "~37", so that the process at which the client resumes can still respond.
package enum LostCall {
  static let separator: Character = "~"
  /// What the client is told.
  package static let reason: String =
    "the call's node ended meanwhile, or no longer has its response. "
    + "It may have done its work or a part of it."
  /// The tag goes into a header.
  private static let idBytesMax: Int = 128

  static func tag(for request: String) -> String {
    guard request.utf8.count <= idBytesMax else { return "" }
    return String(separator) + request.utf8.hexadecimal
  }

  /// The error for the request of an event; nil if its id names none.
  package static func message(after event: String) -> ToolMessage? {
    let digits: [UInt8] = event.drop { $0 != separator }.utf8.compactMap(hexDigit)
    let bytes = stride(from: 1, to: digits.count, by: 2).map { digits[$0 - 1] << 4 | digits[$0] }
    guard let id = try? JSONScanner.check(bytes) else { return nil }
    return ProtocolError(code: -32603, message: reason).answer(to: id)
  }

  static func response(after event: String) -> HTTPResponse? {
    message(after: event).map {
      HTTPResponse(.ok, HTTPEndpoint.streamFields, body: HTTPEndpoint.event($0.bytes))
    }
  }
}

extension HTTPSession {
  /// The line that names an event.
  func idLine(_ reader: Reader, _ number: Int) -> String {
    "id: \(mark)\(reader.stream)-\(number)\(reader.tag)\n"
  }
}
