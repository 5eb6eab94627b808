import Aloft
import AloftNode

/// A shopping list that three processes share, and that survives any of them:
///
/// ```
/// list a 7001            # founds a cluster
/// list b 7002 7001       # joins it by the port of the first
/// list c 7003 7001
/// ```
/// Each line of input is added to the list, which is printed with the nodes that store it.
@main
struct ShoppingList: AsyncProgram {
  static func run() async throws {
    let words = Array(CommandLine.arguments.dropFirst())
    let ports = words.dropFirst().compactMap { UInt16($0) }
    guard let port = ports.first else { return print("usage: list NAME PORT [PORT-OF-ANOTHER]") }
    var options = NodeOptions(
      name: words[0], keys: [Array("a key that all nodes have".utf8)], data: "data-\(words[0])")
    options.listen = SocketAddress("127.0.0.1", port)
    options.seeds = ports.dropFirst().map { SocketAddress("127.0.0.1", $0) }

    let runtime = try Runtime()
    let node = try await runtime.join(options)
    print("\(words[0]) is in the cluster")
    while let item = readLine() {
      do {
        print(try await add(item, at: node))
      } catch let failure as SessionFailure {
        print("not added: \(failure)")
      }
    }
    await ShutdownSignal.wait(orInputPipeCloses: true)
    await runtime.shutdown(within: .seconds(5))
  }

  static func add(_ item: String, at node: Node) async throws -> String {
    // Every node finds the same session by its name. The first one creates it.
    let list: Session = try await node.sessions.open(named: "list").session
    // Returns when a majority of the nodes has it on disk.
    try await list.append(Array("\(item) ".utf8))
    let items = String(decoding: try await list.read().state, as: UTF8.self)
    let keepers = await node.status()?.members.filter(\.isVoter).map(\.name).sorted() ?? []
    return items + "(kept by \(keepers.joined(separator: " ")))"
  }
}
