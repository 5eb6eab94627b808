import Aloft
import AloftHummingbird
import AloftNode
import Hummingbird

/// Serves each call of a `PersistDriver` as a route.
@main
struct PersistServer: AsyncProgram {
  static func run() async throws {
    let words = Array(CommandLine.arguments.dropFirst())
    let ports: [UInt16] = words.dropFirst(2).compactMap { UInt16($0) }
    guard ports.count >= 2 else {
      return print("usage: persist-server NAME DATA-DIRECTORY HTTP-PORT NODE-PORT [SEED-PORT]")
    }
    var options = NodeOptions(
      name: words[0], keys: [Array("a key that all nodes have".utf8)], data: words[1])
    options.listen = SocketAddress("127.0.0.1", ports[1])
    options.seeds = ports.dropFirst(2).map { SocketAddress("127.0.0.1", $0) }
    let runtime = try Runtime(.init(eventLoops: 1))
    let node: Node = try await runtime.join(options)

    let persist = AloftPersistDriver(node.sessions)
    let router: Router<BasicRequestContext> = routes(persist)
    router.get("voters") { _, _ in
      "\(await node.status()?.members.count { $0.isVoter && $0.slots > 0 } ?? 0)"
    }
    let app = Application(
      router: router, configuration: .init(address: .hostname("127.0.0.1", port: Int(ports[0]))),
      services: [persist])
    try await app.runService()
    await runtime.shutdown(within: .seconds(5))
  }

  static func routes(_ persist: any PersistDriver) -> Router<BasicRequestContext> {
    let router = Router()
    router.add(middleware: RetryAfterMiddleware())
    router.post(":call/:key") { request, context -> String in
      let key: String = try context.parameters.require("key")
      let value = String(buffer: try await request.body.collect(upTo: 1 << 20))
      let expires: Duration? = request.uri.queryParameters.get("ms", as: Int.self).map {
        .milliseconds($0)
      }
      do {
        switch try context.parameters.require("call") {
        case "create": try await persist.create(key: key, value: value, expires: expires)
        case "set": try await persist.set(key: key, value: value, expires: expires)
        case "remove": try await persist.remove(key: key)
        case "get": return try await persist.get(key: key, as: String.self) ?? "nil"
        case "number": return try await persist.get(key: key, as: Int.self)?.description ?? "nil"
        case "ttl":
          let ttl: Duration? = try await persist.getWithTTL(key: key, as: String.self)?.ttl
          return ttl?.components.seconds.description ?? "nil"
        default: throw HTTPError(.notFound)
        }
      } catch let error as PersistError {
        return error == .duplicate ? "duplicate" : "invalid conversion"
      }
      return "ok"
    }
    return router
  }
}
