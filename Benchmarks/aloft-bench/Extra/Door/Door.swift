import BenchExtraWorkloads
import BenchHarness

/// HTTP, WebSocket and TLS, each beside the server that people would use instead, or one in plain
/// C, in turn on the same core with the same load.
package struct DoorScenario: Scenario {
  package static let id = "13-door"
  package static let title = "HTTP, WebSocket and TLS"

  package init() {}

  /// What the load does with a server, and whom Aloft is compared with.
  private struct Part {
    var name: String
    var service: RoleDoor.Service
    var peers: [DoorServer.Kind]
    var order: String
    var connections: Int
    /// Of a message, or the depth of a pipeline.
    var size = 64
    /// Aloft's twin of the service without tasks, which takes turns too.
    var handler: RoleDoor.Service?

    var config: String {
      let unit = order == "pipeline" ? "depth" : "bytes"
      return "\(name) conns=\(connections)" + (order == "http" ? "" : " \(unit)=\(size)")
    }
  }

  private static let parts = [
    Part(name: "http", service: .http, peers: [.nginx], order: "http", connections: 64),
    Part(name: "http-tasks", service: .httpTasks, peers: [.nginx], order: "http", connections: 64),
    Part(
      name: "http-pipeline", service: .http, peers: [.nginx], order: "pipeline", connections: 64,
      size: 16),
    Part(
      name: "websocket", service: .webSocket, peers: [.swiftNIO], order: "websocket",
      connections: 64),
    Part(
      name: "websocket-tasks", service: .webSocketTasks, peers: [.swiftNIO], order: "websocket",
      connections: 64, handler: .webSocket),
    Part(name: "tls", service: .tls, peers: [.floorOpenSSL], order: "tls", connections: 64),
    Part(
      name: "tls", service: .tls, peers: [.floorOpenSSL], order: "tls", connections: 64,
      size: 16_384),
    Part(
      name: "handshakes", service: .tls, peers: [.floorOpenSSL], order: "handshakes",
      connections: 16),
  ]

  package func run(_ context: RunContext) throws -> [Figure] {
    let files = try ServerFiles(context.machine)
    let idle = (name: "idle-tls", measure: { try memory(files, context) })
    let crowd = SocketCrowd(context)
    let parts = Self.parts.map { part in
      (name: part.config, measure: { try measure(part, files, context) })
    }
    let others = [idle, (name: crowd.config, measure: { try crowd.measure() })]
    let loops = [RoleDoor.Service.http, .httpTasks].map { service in
      (name: "two-loops-\(service.rawValue)", measure: { try twoLoops(service, files, context) })
    }
    let topic = TopicCrowd(context)
    let all = parts + loops + others + [(name: topic.config, measure: { try topic.measure() })]
    return try measureEach(context.chosen(all) { $0.name }, name: { $0.name }, { try $0.measure() })
  }

  private func measure(
    _ part: Part, _ files: ServerFiles, _ context: RunContext
  ) throws -> [Figure] {
    context.progress.step("\(Self.id) \(part.config)")
    let ours = try DoorServer(.aloft, part.service, files, context.machine)
    func open(_ server: DoorServer) throws {
      try server.open(part.order, connections: part.connections, size: part.size)
    }
    let peers = part.peers.compactMap {
      DoorServer.peer($0, part.service, files, context, prepare: open)
    }
    var servers = ([ours] + peers).map { (name: $0.kind.rawValue, server: $0) }
    defer { servers.forEach { $0.server.stop() } }
    try open(ours)
    if let service = part.handler {
      let handler = try DoorServer(.aloft, service, files, context.machine)
      servers.append(("handler", handler))
      try open(handler)
    }
    return try inTurn(servers, part.config, context)
  }

  /// Two loops beside one. The pipelines are deep, so that the load takes little of the cores,
  /// which it shares with the loops where there are only two.
  private func twoLoops(
    _ service: RoleDoor.Service, _ files: ServerFiles, _ context: RunContext
  ) throws -> [Figure] {
    let config = "two-loops-\(service.rawValue) conns=32 depth=400"
    context.progress.step("\(Self.id) \(config)")
    var machine = context.machine
    machine.pins = false
    let servers = try [2, 1].map { try DoorServer(.aloft, service, files, machine, loops: $0) }
    defer { servers.forEach { $0.stop() } }
    for server in servers { try server.open("pipeline", connections: 32, size: 400) }
    return try inTurn(Array(zip(["aloft", "one-loop"], servers)), config, context)
  }

  private func inTurn(
    _ servers: [(String, DoorServer)], _ config: String, _ context: RunContext
  ) throws -> [Figure] {
    let milliseconds = context.size(200, quick: 100)
    // Short turns, and many of them: a ratio is of what ran within a second.
    return try Turns.figures(
      self, context, config: config, rounds: context.size(context.isChosen ? 21 : 7, quick: 1),
      servers.map { name, server in
        Contender(name: name) { try server.measure(milliseconds: milliseconds) }
      })
  }

  private func memory(_ files: ServerFiles, _ context: RunContext) throws -> [Figure] {
    let connections = min(
      context.size(5_000, quick: 300), context.machine.descriptorsMax - SpreadPlan.reserve - 100)
    let config = "idle-tls conns=\(connections)"
    context.progress.step("\(Self.id) \(config)")
    func bytes(_ server: DoorServer) throws -> Double {
      defer { server.stop() }
      return try server.bytesPerConnection(connections)
    }
    let room = connections + 200
    let ours = try bytes(
      DoorServer(.aloft, .tls, files, context.machine, connectionsMax: room))
    let peer = try DoorServer.peer(.floorOpenSSL, .tls, files, context).map(bytes)
    func line(_ system: DoorServer.Kind, _ name: String, _ value: Double, _ unit: String) -> Figure
    {
      figure(context, system: system.rawValue, config: config, name, value, unit)
    }
    let own = [line(.aloft, "bytes_per_connection", ours, "B")]
    guard let peer else { return own }
    return own + [
      line(.aloft, "bytes_ratio_to_floor_openssl", ours / peer, "x"),
      line(.floorOpenSSL, "bytes_per_connection", peer, "B"),
    ]
  }
}
