import AloftHTTP
import AloftMCP
import AloftNode
import Synchronization

/// One request to a ``TunnelExit``, and its answer. It is HTTP/1.0, whose streams have no chunks.
final class Tunnel: Sendable {
  enum Failure: Error {
    /// The request hasn't arrived.
    case unreached
    /// The gateway takes no more requests.
    case declined
    /// The request may have been carried out.
    case broken
  }

  private let id = Array(UnguessableID.make().utf8)
  private let send: @Sendable ([UInt8]) async throws -> [UInt8]
  private let isOver = Atomic<Bool>(false)
  private let lost: @Sendable () -> ToolMessage?

  /// - Parameters:
  ///   - send: makes a call to the exit, and returns the reply.
  ///   - lost: makes the last event of a stream that breaks.
  init(
    send: @escaping @Sendable ([UInt8]) async throws -> [UInt8],
    lost: @escaping @Sendable () -> ToolMessage?
  ) {
    self.send = send
    self.lost = lost
  }

  deinit {
    if isOver.load(ordering: .relaxed) { return }
    _ = Task { [send, id] in try await send([TunnelExit.Call.close.rawValue] + id) }
  }

  private func ask(
    _ call: TunnelExit.Call, _ more: [UInt8]
  ) async throws -> (kind: TunnelExit.Reply?, bytes: [UInt8]) {
    let reply: [UInt8]
    do { reply = try await send([call.rawValue] + id + more) } catch let error as NodeCallError {
      if error == .tooLarge {
        throw HTTPError(.contentTooLarge, "\(more.count) bytes are too many to be relayed")
      }
      let mayHaveArrived = call == .read || error == .timedOut || error == .linkDown
      throw mayHaveArrived ? Failure.broken : Failure.unreached
    }
    let kind = reply.first.flatMap(TunnelExit.Reply.init)
    isOver.store(kind != .part && kind != .longResponse, ordering: .relaxed)
    return (kind, Array(reply.dropFirst()))
  }

  /// The next part of the answer; nil at its end.
  private func next(_ call: TunnelExit.Call = .read, _ more: [UInt8] = []) async throws -> [UInt8]?
  {
    let (kind, bytes) = try await ask(call, more)
    if kind == .part { return bytes }
    if kind == .end { return nil }
    throw kind == .declined ? Failure.declined : Failure.broken
  }

  /// The short way, without HTTP between the gateways. Nil if the other one hasn't taken the call.
  func respond(to call: RelayedCall) async throws -> HTTPResponse? {
    let (kind, bytes) = try await ask(.call, call.bytes)
    switch kind {
    case .response: return HTTPResponse(.ok, as: .json, body: bytes)
    case .longResponse:
      var body: [UInt8] = []
      while let part = try await next() { body += part }
      return HTTPResponse(.ok, as: .json, body: body)
    case .part: return try await response(.ok, HTTPEndpoint.streamFields, bytes, .post)
    case .end: return HTTPResponse(.accepted)
    default: return nil
    }
  }

  /// Passes whole events on, so that a last one can follow if the tunnel breaks.
  private func copyEvents(_ first: [UInt8], to body: HTTPBodyWriter) async throws {
    var (waiting, searched) = (first, 1)
    while true {
      let end = waiting.indices.dropFirst(searched).last {
        waiting[$0] == 0x0A && waiting[$0 - 1] == 0x0A
      }
      if let end {
        try await body.write(Array(waiting[...end]))
        waiting.removeFirst(end + 1)
      }
      searched = max(waiting.count, 1)
      do {
        guard let part = try await next() else { return }
        waiting += part
      } catch is Failure {
        if let last = lost() { try await body.write(HTTPEndpoint.event(last.bytes)) }
        return
      }
    }
  }

  func respond(to request: HTTPRequest, _ body: [UInt8], at target: String?) async throws
    -> HTTPResponse
  {
    let head = Self.head(of: request, path: "/\(target ?? "")", length: body.count)
    var bytes = try await next(.open, head + body) ?? []
    while true {
      if let end = bytes.firstRange(of: "\r\n\r\n".utf8) {
        let (status, fields) = try Self.read(head: bytes[..<end.lowerBound])
        return try await response(status, fields, Array(bytes[end.upperBound...]), request.method)
      }
      guard let part = try await next() else { throw Failure.broken }
      bytes += part
    }
  }

  private func response(
    _ status: HTTPStatus, _ fields: HTTPFields, _ first: [UInt8], _ method: HTTPMethod
  ) async throws -> HTTPResponse {
    if let length = fields["content-length"].flatMap({ Int($0) }) {
      var body = first
      while body.count < length {
        guard let part = try await next() else { throw Failure.broken }
        body += part
      }
      return HTTPResponse(status, fields, body: body)
    }
    let write: @Sendable (HTTPBodyWriter) async throws -> Void = {
      try await self.copyEvents(first, to: $0)
    }
    // A shutdown waits for calls, but not for clients that listen.
    return method == .get
      ? .endless(status, fields: fields, write: write)
      : .stream(status, fields: fields, write: write)
  }

  /// Without `origin`, which the gateway that was asked has checked, and answers.
  private static func head(of request: HTTPRequest, path: String, length: Int) -> [UInt8] {
    var head = "\(request.method.name) \(path) HTTP/1.0\r\ncontent-length: \(length)\r\n"
    for (name, value) in request.fields {
      let name = name.lowercased()
      guard name.hasPrefix("mcp-") || name == "authorization" || name == "last-event-id" else {
        continue
      }
      head += "\(name): \(value)\r\n"
    }
    return Array("\(head)\r\n".utf8)
  }

  /// A head as our own server writes it.
  private static func read(head: ArraySlice<UInt8>) throws -> (HTTPStatus, HTTPFields) {
    let lines = String(decoding: head, as: UTF8.self).split(separator: "\r\n")
    guard let code = lines.first.flatMap({ Int($0.dropFirst("HTTP/1.1 ".count).prefix(3)) }),
      200...599 ~= code
    else { throw Failure.broken }
    var fields = HTTPFields()
    for line in lines.dropFirst() {
      let name = String(line.prefix { $0 != ":" })
      guard HTTPFields.isName(name), name != "connection" else { continue }
      fields.add(name, String(line.dropFirst(name.count + 2)))
    }
    return (HTTPStatus(code), fields)
  }
}
