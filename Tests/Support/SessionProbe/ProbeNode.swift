import Aloft
import AloftNode
import Glibc

/// The set-up of the probes with nodes, which Valgrind counts.
enum ProbeNode {
  /// Runs `body`, and ends the process when it returns.
  /// Valgrind crashes in a program whose own `main` is `async`.
  static func main(_ body: @escaping @Sendable () async throws -> Void) -> Never {
    Task {
      do { try await body() } catch { fatalError("\(error)") }
      exit(0)
    }
    while true { pause() }
  }

  /// The same with a node that is alone, on one loop, and has its log in `folder`.
  static func main(
    in folder: String, _ body: @escaping @Sendable (Node) async throws -> Void
  ) -> Never {
    main {
      let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
      let node: Node = try await runtime.join(options(data: folder))
      try await body(node)
      await node.shutdown()
      await runtime.shutdown(within: .seconds(5))
    }
  }

  /// A node that others can join, with a runtime of its own.
  static func join(
    _ name: String, in folder: String, seed: Node? = nil, ownsSlots: Bool = true
  ) async throws -> Node {
    var options: NodeOptions = Self.options(name: name, data: "\(folder)/\(name)")
    options.listen = SocketAddress("127.0.0.1", 0)
    if let seed { options.seeds = [await seed.address] }
    if !ownsSlots { options.weight = 0 }
    return try await Runtime(.init(eventLoops: 1, connectionsMax: 64)).join(options)
  }

  static func options(name: String = "probe", data: String) -> NodeOptions {
    var options = NodeOptions(
      name: name, keys: [Array("a key for this probe alone".utf8)], data: data)
    // Under Valgrind a shorter lease would lapse. The standard timing has the same tick.
    options.timing = .relaxed
    return options
  }
}
