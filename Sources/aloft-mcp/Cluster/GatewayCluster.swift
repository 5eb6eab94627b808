import Aloft
import AloftHTTP
import AloftMCP
import AloftNode
import AloftNodeMCP
import Synchronization

/// Gateways that answer for each other's sessions.
///
/// A session has one process, at its home: the gateway where it began. The others relay its
/// requests there. When the home is gone, the next gateway that is asked becomes the home, and
/// starts a process with the handshake and the settings that the cluster has kept.
final class GatewayCluster: Sendable {
  private struct Keeper: ClusterSessionKeeper {
    let node: Node
    /// The same as `replicated` with three nodes, and possible with one.
    let durability = SessionDurability.durable

    func newHome() async -> NodeIncarnation? { await node.status().map(NodeIncarnation.init) }
  }

  /// How long a request waits for a home that is neither in reach nor declared dead.
  private static let patience = Duration.seconds(10)
  private static let pause = Duration.milliseconds(20)

  private let gateway: Gateway
  private let node: Node
  private let keeper: Keeper
  private let exit: TunnelExit

  init(_ gateway: Gateway, _ node: Node, _ exit: TunnelExit, on web: Runtime) async throws {
    self.gateway = gateway
    self.node = node
    keeper = Keeper(node: node)
    self.exit = exit
    try await exit.listen(on: web, gateway.endpoint(keeper: keeper))
    node.onCall { [self] call, bytes in
      let bytes = unsafe bytes.withUnsafeBytes { unsafe Array($0) }
      Task { node.answer(call, await reply(to: bytes)) }
    }
  }

  /// For clients.
  var endpoint: HTTPEndpoint { gateway.endpoint(keeper: keeper, relay: relay) }

  /// Why sessions can't be served; nil while they can.
  var problem: String? {
    get async { await node.status()?.isAccepting == true ? nil : "no majority is in reach" }
  }

  private func reply(to call: [UInt8]) async -> [UInt8] {
    guard call == [TunnelExit.Call.status.rawValue] else { return await exit.reply(to: call) }
    return JSON.array(StatusPage.cells(of: gateway).map(JSON.string)).bytes
  }

  private func call(
    _ target: Int, from here: Int, _ bytes: [UInt8], within limit: Duration
  ) async throws -> [UInt8] {
    target == here ? await reply(to: bytes) : try await node.call(target, bytes, within: limit)
  }

  /// Those of the status page.
  func rows() async -> [[String]] {
    guard let status = await node.status() else { return [] }
    let asked = status.members.map { member in
      Task<[String], Never> {
        let question = [TunnelExit.Call.status.rawValue]
        let reply = try? await call(member.node, from: status.node, question, within: .seconds(1))
        let cells = try? reply.map(JSONScanner.check)?.elements.compactMap(\.string)
        return [member.name] + (cells ?? ["no answer; its node is \(member.state.rawValue)"])
      }
    }
    var rows: [[String]] = []
    for row in asked { rows.append(await row.value) }
    return rows
  }
}

// MARK: Relaying

extension GatewayCluster {
  private func relay(
    _ request: HTTPRequest, _ session: String, _ principal: String?
  ) async throws -> HTTPResponse? {
    guard [.get, .post, .delete].contains(request.method),
      var home = try await keeper.home(of: session, principal)
    else { return nil }
    // Without its lease it may have been declared dead, and have a process that is outdated.
    if let status = await node.status(), status.isAccepting, NodeIncarnation(status) == home {
      return nil
    }
    let body = try await request.body.collect(upTo: gateway.http.messageBytesMax)
    var end = ContinuousClock.now + Self.patience
    var (hasDeclined, isRepeated) = (false, false)
    while ContinuousClock.now < end, let status = await node.status() {
      guard status.isAccepting else {
        try await Task.sleep(for: Self.pause)
        continue
      }
      let here = NodeIncarnation(status)
      if hasDeclined || !home.isAlive(in: status) {
        // For a session that has ended, this gateway's endpoint says so.
        home = try await keeper.move(session, principal, from: home, to: here) ?? here
        hasDeclined = false
      }
      let tunnel = Tunnel { [self, home] in
        try await call(home.node, from: here.node, $0, within: TunnelExit.silenceMax)
      }
      do { return try await tunnel.respond(to: request, body) } catch Tunnel.Failure.declined {
        if home == here { return .text("the gateway is being shut down\n", .serviceUnavailable) }
        hasDeclined = true
        continue
      } catch Tunnel.Failure.unreached {
      } catch Tunnel.Failure.broken {
        if let failure = failure(of: body, isRepeated: isRepeated) { return failure }
        if !isRepeated { end = .now + Self.patience }
        isRepeated = true
      }
      try await Task.sleep(for: Self.pause)
    }
    return .text("the session's gateway, or a majority, is out of reach\n", .serviceUnavailable)
  }

  /// The answer to a message that the home may have got before it ended; nil to send it again.
  private func failure(of message: [UInt8], isRepeated: Bool) -> HTTPResponse? {
    guard case .request(let request) = try? IncomingMessage(message), let id = request.id else {
      return nil
    }
    if !isRepeated, request.method == "ping" || gateway.isRepeatable(request) {
      gateway.figures.repeated.add(1, ordering: .relaxed)
      return nil
    }
    gateway.figures.lost.add(1, ordering: .relaxed)
    let reason = "its gateway ended meanwhile. It may have done its work or a part of it."
    return HTTPEndpoint.json(Forwarding.failure(of: request, id, reason), isModern: false)
  }
}
