import Aloft
import Foundation
import Synchronization

/// Clients of a tool server, on one event loop.
final class CallLoad: Sendable {
  private struct Tally {
    var sessions: [String] = []
    var sessionsLeft = 0
  }

  private let runtime: Runtime
  private let address: SocketAddress
  private let tally = Mutex(Tally())

  init(port: UInt16) throws {
    runtime = try Runtime(.init(eventLoops: 1))
    address = SocketAddress("127.0.0.1", port)
  }

  private static let handshake = request(
    "POST", [],
    #"{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","#
      + #""capabilities":{},"clientInfo":{"name":"bench","version":"1"}}}"#)

  private static let greeting = #"{"jsonrpc":"2.0","method":"notifications/initialized"}"#

  private static func request(_ method: String, _ fields: [String], _ body: String) -> [UInt8] {
    let head =
      [
        // The official server accepts no host without a port.
        "\(method) /mcp HTTP/1.1", "host: localhost:80", "content-type: application/json",
        "accept: application/json, text/event-stream", "mcp-protocol-version: 2025-11-25",
        "content-length: \(body.utf8.count)",
      ] + fields
    return Array((head.joined(separator: "\r\n") + "\r\n\r\n" + body).utf8)
  }

  func beginSessions(_ count: Int) async throws -> String {
    tally.withLock { $0.sessionsLeft = count }
    let lost = try await run(16) { [self] client in
      if let id = client.session {
        client.session = nil
        return (Self.request("POST", ["mcp-session-id: \(id)"], Self.greeting), { _ in })
      }
      let isWanted = tally.withLock { tally in
        tally.sessionsLeft -= 1
        return tally.sessionsLeft >= 0
      }
      if !isWanted { return nil }
      return (
        Self.handshake,
        { answer in
          let text = String(decoding: answer, as: UTF8.self)
          guard let field = text.firstRange(of: "mcp-session-id: ") else { return }
          let id = String(text[field.upperBound...].prefix { !$0.isNewline })
          client.session = id
          self.tally.withLock { $0.sessions.append(id) }
        }
      )
    }
    return "sessions \(tally.withLock { $0.sessions.count }) lost \(lost)"
  }

  /// Runs clients until none has anything to send. Returns how many calls have no answer.
  private func run(_ count: Int, _ next: @escaping CallClient.Next) async throws -> Int {
    let clients = (0..<count).map { _ in CallClient(next) }
    var connections: [Connection] = []
    for client in clients {
      connections.append(try await runtime.connect(to: address, handler: client))
    }
    await Self.wait { clients.allSatisfy(\.isDone) }
    let lost = clients.count { !$0.isDone }
    for connection in connections {
      try? runtime.execute(on: runtime.eventLoops[0]) { connection.close() }
    }
    return lost
  }

  private static func wait(until isSo: () -> Bool) async {
    let end = ContinuousClock.now + .seconds(120)
    while !isSo(), ContinuousClock.now < end { try? await Task.sleep(for: .milliseconds(5)) }
  }
}

/// A client that sends a request once the last one is answered.
final class CallClient: ConnectionHandler, @unchecked Sendable {
  // @unchecked: everything but `done` is used on the connection's loop only.

  /// The next request, and what takes its answer; nil at the end.
  typealias Next = (CallClient) -> (request: [UInt8], answered: ([UInt8]) -> Void)?

  /// One that it has begun, and whose handshake isn't complete.
  var session: String?
  private let next: Next
  private var answered: ([UInt8]) -> Void = { _ in }
  private var answer: [UInt8] = []
  private let done = Atomic<Bool>(false)

  init(_ next: @escaping Next) { self.next = next }

  var isDone: Bool { done.load(ordering: .acquiring) }

  func opened(_ connection: Connection) { ask(connection) }

  private func ask(_ connection: Connection) {
    guard let (request, answered) = next(self) else {
      return done.store(true, ordering: .releasing)
    }
    self.answered = answered
    connection.write(request)
  }

  func received(_ connection: Connection, _ bytes: RawSpan) {
    bytes.withUnsafeBytes { answer.append(contentsOf: $0) }
    guard let length = Self.length(of: answer), answer.count >= length else { return }
    answered(answer)
    answer.removeAll(keepingCapacity: true)
    ask(connection)
  }

  /// Of the whole answer, once its head is there.
  private static func length(of answer: [UInt8]) -> Int? {
    guard let head = answer.firstRange(of: Array("\r\n\r\n".utf8)) else { return nil }
    let name = Array("\r\ncontent-length: ".utf8)
    guard let field = answer[..<head.upperBound].firstRange(of: name) else {
      return head.upperBound
    }
    return answer[field.upperBound...].prefix { 48...57 ~= $0 }
      .reduce(0) { $0 * 10 + Int($1 - 48) } + head.upperBound
  }
}
