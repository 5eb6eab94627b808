import Aloft
import AloftHTTP
import AloftMCP
import AloftNode
import AloftNodeMCP

/// Gateways that answer for each other's sessions.
///
/// A session has one process, at its home: the gateway where it began. The others relay its
/// requests there. When the home is gone, the next gateway that is asked becomes the home, and
/// starts a process with the handshake and the settings that the cluster has kept.
final class GatewayCluster: Sendable {
  private struct BaseKeeper: ClusterSessionKeeper {
    let node: Node
    /// The same as `replicated` with three nodes, and possible with one.
    let durability = SessionDurability.durable

    func newHome() async -> NodeIncarnation? { await node.status().map(NodeIncarnation.init) }
  }

  /// Leaves the end of a session to its home. A gateway that was declared dead has outdated copies
  /// of sessions that go on elsewhere, and those are the first that it evicts.
  private struct Keeper: ClusterSessionKeeper {
    let node: Node

    private var base: BaseKeeper { BaseKeeper(node: node) }
    var durability: SessionDurability { base.durability }

    func newHome() async -> NodeIncarnation? { await base.newHome() }

    func endSession(_ id: String, of principal: String?) async throws(ProtocolError) {
      let found: NodeIncarnation? = try await base.home(of: id, principal)
      let status: Node.Status? = await node.status()
      if let found, let status, found.node != status.node, found.isAlive(in: status) { return }
      try await base.endSession(id, of: principal)
    }
  }

  /// How long a request waits for a home that is neither in reach nor declared dead.
  private static let patience = Duration.seconds(10)
  private static let pause = Duration.milliseconds(20)
  /// How long a message to all gateways waits for one that hangs.
  private static let noticeTime = Duration.seconds(2)

  private let gateway: Gateway
  private let node: Node
  private let keeper: Keeper
  private let exit: TunnelExit
  /// For requests that other gateways relay.
  private let endpoints: Endpoints
  private let homes: HomeCache

  init(_ gateway: Gateway, _ http: ToolServer.HTTPOptions, _ node: Node, _ exit: TunnelExit) {
    self.gateway = gateway
    self.node = node
    keeper = Keeper(node: node)
    self.exit = exit
    endpoints = Endpoints(gateway, http, keeper: keeper, cluster: nil)
    homes = HomeCache(idle: gateway.options.idle)
  }

  /// Begins to take other gateways' requests, and returns the endpoints for clients.
  func open(on web: Runtime) async throws -> Endpoints {
    let number: Int = await node.status()?.node ?? 0
    try await gateway.loop.run { (self.gateway.nodeNumber, self.gateway.cluster) = (number, self) }
    let server = HTTPServer(endpoints.serverOptions) { [endpoints] request in
      let name = String(request.path.dropFirst())
      let target: String? = name.isEmpty ? endpoints.mainTarget : name
      do { return try await endpoints.respond(to: request, for: target) } catch {
        return try Routes.response(to: error)
      }
    }
    try await exit.listen(on: web, server)
    node.onCall { [self] call, bytes in
      let bytes = unsafe bytes.withUnsafeBytes { unsafe Array($0) }
      Task(executorPreference: gateway.loop.executor) { [self] in
        // Sessions move away before the listener closes, which would break a tunnel that opens.
        let kind = bytes.first.flatMap(TunnelExit.Call.init)
        if gateway.isLeaving, kind == .open || kind == .call {
          return node.answer(call, [TunnelExit.Reply.declined.rawValue])
        }
        node.answer(call, await reply(to: bytes, as: node.acceptingIncarnation()))
      }
    }
    return Endpoints(gateway, endpoints.http, keeper: keeper, cluster: self)
  }

  /// Why sessions can't be served; nil while they can.
  var problem: String? {
    get async {
      // A lease that lapses for a moment, as in an election, must not empty a balancer's pool.
      let end = ContinuousClock.now + .milliseconds(750)
      while await node.status()?.isAccepting != true {
        guard .now < end, (try? await Task.sleep(for: Self.pause)) != nil else {
          return await outage
        }
      }
      return nil
    }
  }

  /// Why the node accepts no requests. Anybody may read this, so it has no details of the store.
  private var outage: String {
    get async {
      await node.status()?.hasStore == true
        ? "the store or the leader is out of reach" : "no majority is in reach"
    }
  }

  /// A secret of all gateways: the cluster's keyed hash of a name that no client can have.
  func signingKey() async throws -> [UInt8] {
    guard let hash = try? await node.sessions.principal("\tsession names") else {
      throw HTTPError(.serviceUnavailable, "\(await outage): try again later")
    }
    return Array("\(hash.high) \(hash.low)".utf8)
  }

  /// Records that a session is about to call a tool of a server, for its later homes.
  /// - Returns: whether it may have done so before.
  func noteUse(of server: String, in session: String, _ principal: String?) async throws -> Bool {
    guard let (wasUsed, version) = try await keeper.noteUse(of: server, in: session, principal)
    else { throw Complaint("its session has ended") }
    gateway.sessions.advance(session, principal, to: version)
    return wasUsed
  }

  private func isHere(_ number: Int, _ incarnation: Int) async -> Bool {
    guard number == gateway.nodeNumber else { return false }
    return await node.acceptingIncarnation() == incarnation
  }

  private func reply(to bytes: [UInt8], as incarnation: Int? = nil) async -> [UInt8] {
    switch bytes.first.flatMap(TunnelExit.Call.init) {
    case .status:
      let cells = try? await gateway.run { StatusPage.cells(of: self.gateway) }
      return JSON.array((cells ?? ["it is being shut down"]).map(JSON.string)).bytes
    case .leaving:
      let numbers = try? JSONScanner.check(Array(bytes.dropFirst())).elements.compactMap(\.integer)
      guard let numbers, numbers.count == 2 else { return [TunnelExit.Reply.broken.rawValue] }
      guard let status = await node.status() else { return [TunnelExit.Reply.broken.rawValue] }
      var home = NodeIncarnation(status)
      (home.node, home.incarnation) = (numbers[0], numbers[1])
      homes.declined(by: home, now: gateway.now)
      say("the gateway of node \(home.node) is being shut down, and gets no further request")
      return [TunnelExit.Reply.end.rawValue]
    case .call:
      // A session leaves its home only when that is declared dead, or is being shut down.
      guard let relayed = RelayedCall(bytes.dropFirst(1 + TunnelExit.idBytes)),
        relayed.incarnation == incarnation,
        let call = endpoints[endpoints.mainTarget].call(
          relayed.body, in: relayed.session, of: relayed.principal, revision: relayed.revision)
      else { return [TunnelExit.Reply.declined.rawValue] }
      return await exit.reply(to: call, id: Array(bytes[1...TunnelExit.idBytes]))
    case .followUps:
      guard let relayed = RelayedCall(bytes.dropFirst()),
        let followUps = FollowUps(in: relayed.body, revision: relayed.revision)
      else { return [TunnelExit.Reply.broken.rawValue] }
      followUps.deliver(to: relayed.session, of: relayed.principal, in: gateway.sessions)
      return [TunnelExit.Reply.end.rawValue]
    default: return await exit.reply(to: bytes)
    }
  }

  private func call(
    _ target: Int, from here: Int, _ bytes: [UInt8], within limit: Duration
  ) async throws -> [UInt8] {
    target == here ? await reply(to: bytes) : try await node.call(target, bytes, within: limit)
  }

  /// Tells the others to relay nothing more. One that has had no request declined would find out
  /// only by the end of the link, and a call that meets that counts as lost.
  func announceLeaving() async {
    guard let status = await node.status() else { return }
    let here = NodeIncarnation(status)
    let numbers: JSON = [.integer(here.node), .integer(here.incarnation)]
    let message: [UInt8] = [TunnelExit.Call.leaving.rawValue] + numbers.bytes
    await withDiscardingTaskGroup { group in
      for member in status.members where member.node != here.node && member.state == .up {
        group.addTask {
          _ = try? await self.node.call(member.node, message, within: Self.noticeTime)
        }
      }
    }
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

// MARK: Follow-ups

extension GatewayCluster {
  /// What has become of a body.
  enum Spread {
    /// It has only follow-ups, and the session's home has them.
    case delivered
    /// It has only follow-ups, but the home is out of reach.
    case missedHome
    /// It has something else, or its session has ended.
    case needsHome
  }

  /// Gives a client's responses, cancellations and progress to all gateways. A session's calls stay
  /// at the home where they began, and only that knows whether it still has any.
  func spreadFollowUps(
    in body: [UInt8], of request: HTTPRequest, _ session: String, _ principal: String?
  ) async throws -> Spread {
    let revision: String? = request.fields["mcp-protocol-version"]
    guard request.method == .post, let followUps = FollowUps(in: body, revision: revision),
      let home: NodeIncarnation = try await keeper.home(of: session, principal),
      let status: Node.Status = await node.status()
    else { return .needsHome }
    let relayed = RelayedCall(
      incarnation: 0, session: session, principal: principal, revision: revision, body: body)
    let message: [UInt8] = [TunnelExit.Call.followUps.rawValue] + relayed.bytes
    let others: [Int] = status.members.filter { $0.state == .up || $0.state == .leaving }
      .map(\.node)
    // Waiting for all keeps a cancellation from meeting a later request with the same id.
    let isAtHome: Bool = await withTaskGroup(of: Bool.self) { group in
      for target in Set(others + [status.node]) {
        group.addTask { [self] in
          let reply = try? await call(target, from: status.node, message, within: Self.noticeTime)
          return target == home.node && reply == [TunnelExit.Reply.end.rawValue]
        }
      }
      return await group.reduce(false) { $0 || $1 }
    }
    return !followUps.isWholeBody ? .needsHome : isAtHome ? .delivered : .missedHome
  }
}

// MARK: Relaying

extension GatewayCluster {
  /// Has the session's home respond. Returns nil, with the body unread, if that is this gateway.
  func relay(
    _ request: HTTPRequest, _ session: String, _ principal: String?, at target: String?
  ) async throws -> HTTPResponse? {
    guard [.get, .post, .delete].contains(request.method) else { return nil }
    let cached: NodeIncarnation? = homes.home(of: session, now: gateway.now)
    if cached == nil {
      guard let home = try await keeper.home(of: session, principal) else { return nil }
      // Without its lease it may have been declared dead, and have a process that is outdated.
      if await isHere(home.node, home.incarnation) { return nil }
      // Then its links may be closed, too, and a call sent on one would count as lost.
      if home.node != gateway.nodeNumber, await node.status()?.isAccepting == true {
        homes.keep(home, of: session, now: gateway.now)
      }
    }
    let body = try await request.body.collect(upTo: endpoints.http.messageBytesMax)
    var isRepeated = false
    if request.method == .post, let home = cached ?? homes.home(of: session, now: gateway.now) {
      let call = RelayedCall(
        incarnation: home.incarnation, session: session, principal: principal,
        revision: request.fields["mcp-protocol-version"], body: body)
      do {
        if let response = try await tunnel(to: home.node, request, body).respond(to: call) {
          return response
        }
      } catch Tunnel.Failure.broken {
        homes.forget(session)
        if let failure = try await failure(of: body, at: target, isRepeated: false) {
          return failure
        }
        isRepeated = true
      } catch Tunnel.Failure.unreached {}
      homes.forget(session)
    }
    return try await relay(request, body, session, principal, at: target, isRepeated: isRepeated)
  }

  /// The general way, which finds the session a new home if need be.
  private func relay(
    _ request: HTTPRequest, _ body: [UInt8], _ session: String, _ principal: String?,
    at target: String?, isRepeated: Bool
  ) async throws -> HTTPResponse {
    let spread: Spread = try await spreadFollowUps(in: body, of: request, session, principal)
    if spread == .delivered { return HTTPResponse(.accepted) }
    var known = try await keeper.home(of: session, principal)
    var end = ContinuousClock.now + Self.patience
    var isRepeated = isRepeated
    while ContinuousClock.now < end, let status = await node.status() {
      guard status.isAccepting else {
        try await Task.sleep(for: Self.pause)
        continue
      }
      let here = NodeIncarnation(status)
      if let former = known,
        homes.isLeaving(former, now: gateway.now) || !former.isAlive(in: status)
      {
        // A new home would have no work that they could be about.
        if spread == .missedHome { return HTTPResponse(.accepted) }
        known = try await keeper.move(session, principal, from: former, to: here)
      }
      // For a session that has ended, this gateway's endpoint says so.
      let home = known ?? here
      do {
        return try await tunnel(to: home.node, request, body).respond(to: request, body, at: target)
      } catch Tunnel.Failure.declined {
        if home == here { return .unavailable("the gateway is being shut down\n") }
        homes.declined(by: home, now: gateway.now)
        continue
      } catch Tunnel.Failure.unreached {
      } catch Tunnel.Failure.broken {
        if let failure = try await failure(of: body, at: target, isRepeated: isRepeated) {
          return failure
        }
        if !isRepeated { end = .now + Self.patience }
        isRepeated = true
      }
      try await Task.sleep(for: Self.pause)
    }
    return .unavailable("the session's gateway, or the cluster, is out of reach\n")
  }

  /// Takes a stateless request to the gateway that has issued its task or its request state.
  /// Returns nil if that is this one, or is gone.
  func follow(_ request: HTTPRequest, _ body: [UInt8], at target: String?) async throws
    -> HTTPResponse?
  {
    guard body.contains(UInt8(ascii: "~")), let call = Self.request(in: body), call.isModern,
      let issuer = Affinity(params: call.params.map(JSON.text))?.node, issuer != gateway.nodeNumber
    else { return nil }
    do {
      return try await tunnel(to: issuer, request, body).respond(to: request, body, at: target)
    } catch let error as Tunnel.Failure {
      return error == .broken ? try await failure(of: body, at: target, isRepeated: false) : nil
    }
  }

  private func tunnel(to target: Int, _ request: HTTPRequest, _ body: [UInt8]) -> Tunnel {
    Tunnel { [self, here = gateway.nodeNumber] in
      try await call(target, from: here, $0, within: TunnelExit.silenceMax)
    } lost: { [self] in
      Self.request(in: body).flatMap(lost)
        ?? request.fields["last-event-id"].flatMap(LostCall.message)
    }
  }

  private static func request(in body: [UInt8]) -> Request? {
    guard case .request(let request) = try? IncomingMessage(body) else { return nil }
    return request.id == nil ? nil : request
  }

  /// The answer to a message that the home may have got before it ended; nil to send it again.
  private func failure(of body: [UInt8], at target: String?, isRepeated: Bool) async throws
    -> HTTPResponse?
  {
    if HTTPEndpoint.isBatch(body) { return .text("\(LostCall.reason)\n", HTTPStatus(502)) }
    guard let request = Self.request(in: body) else { return nil }
    let isRepeatable: Bool = try await gateway.run { [gateway] in
      let (server, tool) = gateway.destination(of: request, at: target)
      return (server?.catalog ?? Catalog()).retry(request.method, tool: tool) != .never
    }
    if !isRepeated, isRepeatable {
      gateway.onLoop { self.gateway.metrics.repeated += 1 }
      return nil
    }
    return lost(request).map { HTTPEndpoint.json($0, isModern: false) }
  }

  private func lost(_ request: Request) -> ToolMessage? {
    gateway.onLoop { self.gateway.metrics.lost += 1 }
    return Call.Outcome.lost("its gateway ended meanwhile. \(LinkCore.doubt)").response(to: request)
  }
}
