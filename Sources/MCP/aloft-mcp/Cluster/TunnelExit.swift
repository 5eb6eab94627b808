import Aloft
import AloftHTTP
import AloftMCP
import Synchronization

/// Where requests arrive that other gateways relay. Each gets a connection to a listener of this
/// process, so it is served, held up and drained as any other. The other gateway fetches the answer
/// part by part, and so no faster than its client reads.
final class TunnelExit: Sendable {
  /// The first byte of a call between gateways. For a tunnel, its id follows.
  enum Call: UInt8 {
    /// With a request behind the id; the reply is that of a first `read`.
    case open
    case read
    case close
    /// The reply is a JSON array of the status page's cells.
    case status
    /// With a ``RelayedCall`` behind the id.
    case call
    /// The sender is being shut down. Its node and its incarnation follow, as a JSON array.
    case leaving
    /// With a ``RelayedCall`` that has ``FollowUps``, for any incarnation. A gateway takes them
    /// also while it is being shut down, and replies `end`.
    case followUps
  }

  /// The first byte of a reply.
  enum Reply: UInt8 {
    /// A part of the answer follows.
    case part
    case end
    case broken
    /// The gateway is being shut down, and hasn't taken the request.
    case declined
    /// To `call`: its response follows, as JSON.
    case response
    /// The same, to be read in parts.
    case longResponse
  }

  private enum Source {
    case connection(AsyncConnection)
    case call(SessionCall)
  }

  private struct Entry {
    let source: Source
    var lastUse = ContinuousClock.now
  }

  /// Answers have a sign of life every 15 s. A tunnel that is silent for longer is given up.
  static let silenceMax = Duration.seconds(60)
  static let idBytes = UnguessableID.make().utf8.count

  private let runtime: Runtime
  /// Other users of this machine can reach it, too, and need a token as at the public address.
  private let address = SocketAddress(unixPath: "\0aloft-mcp-\(UnguessableID.make())")
  private let tunnels = Mutex<[[UInt8]: Entry]>([:])

  /// - Parameter runtime: outlives the listener's, because a shutdown ends reading.
  init(on runtime: Runtime) { self.runtime = runtime }

  func listen(on web: Runtime, _ server: HTTPServer) async throws {
    _ = try await web.listen(on: address, handler: server)
    _ = Task { [weak self] in
      while self != nil {
        try await Task.sleep(for: Self.silenceMax / 4)
        await self?.closeAbandoned()
      }
    }
  }

  var isEmpty: Bool { tunnels.withLock { $0.isEmpty } }

  /// The response, if it comes soon and alone; or else the first part of a stream of events.
  func reply(to call: SessionCall, id: [UInt8]) async -> [UInt8] {
    tunnels.withLock { $0[id] = Entry(source: .call(call)) }
    guard let response = await call.quickResponse() else { return await read(id) }
    guard response.bytes.count <= SessionCall.partBytesMax else {
      call.putBack(response)
      return [Reply.longResponse.rawValue]
    }
    await close(id)
    return [Reply.response.rawValue] + response.bytes
  }

  /// Waits until the last answers have been fetched.
  func drain(until end: ContinuousClock.Instant) async {
    while !isEmpty, ContinuousClock.now < end {
      try? await Task.sleep(for: .milliseconds(10))
    }
  }

  func reply(to call: [UInt8]) async -> [UInt8] {
    let id = Array(call.dropFirst().prefix(Self.idBytes))
    switch call.first.flatMap(Call.init) {
    case .open:
      do {
        let connection = try await runtime.connect(to: address)
        try await connection.write(Array(call.dropFirst(1 + Self.idBytes)))
        tunnels.withLock { $0[id] = Entry(source: .connection(connection)) }
      } catch { return [Reply.declined.rawValue] }
      return await read(id)
    case .read: return await read(id)
    default:
      await close(id)
      return [Reply.broken.rawValue]
    }
  }

  private func read(_ id: [UInt8]) async -> [UInt8] {
    let source = tunnels.withLock { tunnels in
      tunnels[id]?.lastUse = .now
      return tunnels[id]?.source
    }
    guard let source else { return [Reply.broken.rawValue] }
    var last = Reply.end
    switch source {
    case .call(let call): if let part = await call.next() { return [Reply.part.rawValue] + part }
    case .connection(let connection):
      do {
        for try await part in connection.messages { return [Reply.part.rawValue] + part }
      } catch { last = .broken }
    }
    await close(id)
    return [last.rawValue]
  }

  private func close(_ id: [UInt8]) async {
    switch tunnels.withLock({ $0.removeValue(forKey: id) })?.source {
    case .connection(let connection): await connection.reset()
    case .call(let call): call.stop()
    case nil: break
    }
  }

  /// Those of a gateway that has died.
  private func closeAbandoned() async {
    let oldest = ContinuousClock.now - Self.silenceMax
    for id in tunnels.withLock({ $0.filter { $0.value.lastUse < oldest }.keys }) { await close(id) }
  }
}
