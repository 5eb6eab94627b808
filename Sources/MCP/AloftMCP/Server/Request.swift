internal import Synchronization

/// Revisions of the protocol, by the day of their text.
package enum Revision {
  /// With a handshake, newest first.
  package static let legacy = ["2025-11-25", "2025-06-18", "2025-03-26", "2024-11-05"]
  /// Each request says by itself what it needs.
  package static let modern = ["2026-07-28"]
}

/// A request or notification, as it arrived.
package final class Request: Sendable {
  /// What the specification puts before names of its own in `_meta`.
  package static let prefix = "io.modelcontextprotocol/"

  /// The client's name for the request; a notification has none.
  package let id: JSONText?
  package let method: String
  package let params: JSONText?
  package let meta: JSONText?
  /// The parameters that a call has.
  let name: JSONText?
  private let given: JSONText?
  /// Those of ``arguments``.
  let argumentMembers: MemberPlaces

  /// The revision that the request names itself, which the modern ones do.
  package let revision: String?
  package var isModern: Bool { revision != nil }

  /// Whose token it came with. Each request of a session has its own.
  package var caller: ToolServer.Caller? {
    get { admitted.withLock { $0 } }
    set { admitted.withLock { $0 = newValue } }
  }
  private let admitted: Mutex<ToolServer.Caller?> = Mutex(nil)

  fileprivate init(_ parts: borrowing MessageParts) throws(ProtocolError) {
    guard parts.bytes[parts.whole.lowerBound] == UInt8(ascii: "{") else {
      throw .invalidRequest("a message is one object; batches are not supported")
    }
    if let name = parts.repeated { throw .invalidRequest("'\(name)' is there twice") }
    guard parts.value(parts.version, is: "2.0") else {
      throw .invalidRequest("'jsonrpc' must be \"2.0\"")
    }
    id = parts[parts.id]
    guard id == nil || id?.kind == .string || id?.integer != nil else {
      throw .invalidRequest("'id' must be a string or a whole number")
    }
    let isCall: Bool = parts.value(parts.method, is: "tools/call")
    guard let method = isCall ? "tools/call" : parts[parts.method]?.string else {
      throw .invalidRequest("'method' must be a string")
    }
    self.method = method
    // Some clients write null for what they leave out.
    params = parts[parts.params].flatMap { $0.kind == .null ? nil : $0 }
    guard params == nil || params?.kind == .object else {
      throw .invalidParams("'params' must be an object")
    }
    (meta, name, given) = (parts[parts.meta], parts[parts.name], parts[parts.arguments])
    argumentMembers = parts.argumentMembers
    revision = meta?["io.modelcontextprotocol/protocolVersion"]?.string
  }

  /// Those of a tool or a prompt.
  package var arguments: JSONText { given.flatMap { $0.kind == .null ? nil : $0 } ?? .emptyObject }

  /// By which the client wants to hear of progress.
  package var progressToken: JSONText? {
    meta?["progressToken"].flatMap { $0.kind == .null ? nil : $0 }
  }

  /// What it sets for the rest of its session, if anything.
  package var setting: String? {
    switch method {
    case "logging/setLevel": "level"
    case "resources/subscribe", "resources/unsubscribe":
      params?["uri"]?.string.map { "resource \($0)" }
    default: nil
    }
  }

  /// The message that it came as, to be read by another process.
  package var json: JSON { Self.json(id: id.map(JSON.text), method, params.map(JSON.text)) }

  /// The message of a request; without an id, that of a notification.
  package static func json(id: JSON?, _ method: String, _ params: JSON?) -> JSON {
    .members(("jsonrpc", "2.0"), ("id", id), ("method", method.json), ("params", params))
  }

  /// A member of the parameters that must be there, as a string.
  package func string(_ name: String) throws(ProtocolError) -> String {
    guard let value = (name == "name" ? self.name : params?[name])?.string else {
      throw .invalidParams("'\(name)' must be a string")
    }
    return value
  }
}

/// What a client sends.
package enum IncomingMessage: Sendable {
  /// A request or a notification.
  case request(Request)
  /// The answer to a request of the server.
  case answer(JSONText)

  /// - Throws: what is wrong with it, with the message's id if it has one.
  package init(_ bytes: [UInt8]) throws(ProtocolError) {
    var parts = MessageParts(bytes)
    do { try parts.scan() } catch {
      throw .init(code: -32700, message: "this is not JSON: \(error)")
    }
    if parts.method == nil, parts.id != nil {
      self = .answer(JSONText(bytes: parts.bytes, range: parts.whole))
      return
    }
    do { self = .request(try Request(parts)) } catch {
      var error = error
      error.id = parts[parts.id]
      throw error
    }
  }
}

/// An error of the protocol, as opposed to one of a tool, which is a result.
/// Thrown by a tool, a resource or a prompt, it becomes the JSON-RPC error of the request.
public struct ProtocolError: Error {
  /// JSON-RPC's code, as -32602 for invalid parameters.
  public let code: Int
  /// One sentence.
  public let message: String
  /// Details for programs.
  public var data: JSON?
  /// That of the message which it is about, where the message is no request.
  var id: JSONText?

  /// An error of these parts.
  public init(code: Int, message: String, data: JSON? = nil) {
    self.code = code
    self.message = message
    self.data = data
  }

  package static func invalidRequest(_ message: String) -> Self {
    .init(code: -32600, message: message)
  }

  package static func invalidParams(_ message: String) -> Self {
    .init(code: -32602, message: message)
  }

  package static func noMethod(_ method: String) -> Self {
    .init(code: -32601, message: "there is no method '\(method)'")
  }

  /// - Parameter supported: those that the client may choose from.
  package static func unsupported(
    _ revision: String, _ supported: [String] = Revision.modern
  ) -> Self {
    let all = supported.map(JSON.string)
    return .init(
      code: -32022, message: "protocol version '\(revision)' is not supported",
      data: ["supported": .array(all), "requested": .string(revision)])
  }

  var json: JSON { .members(("code", .integer(code)), ("message", message.json), ("data", data)) }

  /// The message that says it.
  package func message(to id: JSONText?) -> JSON {
    ["jsonrpc": "2.0", "id": id.map(JSON.text) ?? nil, "error": json]
  }

  package func answer(to id: JSONText?) -> ToolMessage {
    .init(.answer(error: code), message(to: id).bytes, for: id?.text)
  }
}
