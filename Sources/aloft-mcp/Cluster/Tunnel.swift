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

  /// - Parameter send: makes a call to the exit, and returns the reply.
  init(send: @escaping @Sendable ([UInt8]) async throws -> [UInt8]) { self.send = send }

  deinit {
    if isOver.load(ordering: .relaxed) { return }
    Task { [send, id] in try await send([TunnelExit.Call.close.rawValue] + id) }
  }

  /// The next part of the answer; nil at its end.
  private func next(_ call: TunnelExit.Call = .read, _ more: [UInt8] = []) async throws -> [UInt8]?
  {
    let reply: [UInt8]
    do { reply = try await send([call.rawValue] + id + more) } catch let error as NodeCallError {
      let mayHaveArrived = call != .open || error == .timedOut || error == .linkDown
      throw mayHaveArrived ? Failure.broken : Failure.unreached
    }
    let kind = reply.first.flatMap(TunnelExit.Reply.init)
    if kind == .part { return Array(reply.dropFirst()) }
    isOver.store(true, ordering: .relaxed)
    if kind == .end { return nil }
    throw kind == .declined ? Failure.declined : Failure.broken
  }

  func respond(to request: HTTPRequest, _ body: [UInt8]) async throws -> HTTPResponse {
    var bytes = try await next(.open, Self.head(of: request, length: body.count) + body) ?? []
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
    let write: @Sendable (HTTPBodyWriter) async throws -> Void = { body in
      if !first.isEmpty { try await body.write(first) }
      // A client resumes a stream of events that ends without its answer.
      while let part = try? await self.next() { try await body.write(part) }
    }
    // A shutdown waits for calls, but not for clients that listen.
    return method == .get
      ? .endless(status, fields: fields, write: write)
      : .stream(status, fields: fields, write: write)
  }

  /// Without `origin`, which the gateway that was asked has checked, and answers.
  private static func head(of request: HTTPRequest, length: Int) -> [UInt8] {
    var head = "\(request.method.name) / HTTP/1.0\r\ncontent-length: \(length)\r\n"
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
