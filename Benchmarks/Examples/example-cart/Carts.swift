import Aloft
import AloftNode
import AloftNodeJSON

/// Shopping carts on three processes, any of which may be killed:
///
/// ```
/// cart a 7001            # founds a cluster
/// cart b 7002 7001       # joins it by the port of the first
/// cart c 7003 7001
/// ```
/// `ann tea 2` puts two packets of tea into ann's cart, on any of the processes, which prints the
/// cart. An empty line asks how many processes store the carts.
@main
struct Carts: AsyncProgram {
  struct Cart: Codable {
    var items: [String: Int] = [:]
  }

  static func run() async throws {
    let words = Array(CommandLine.arguments.dropFirst())
    let ports = words.dropFirst().compactMap { UInt16($0) }
    guard let port = ports.first else { return print("usage: cart NAME PORT [PORT-OF-ANOTHER]") }
    var options = NodeOptions(
      name: words[0], keys: [Array("a key that all nodes have".utf8)], data: "data-\(words[0])")
    options.listen = SocketAddress("127.0.0.1", port)
    options.seeds = ports.dropFirst().map { SocketAddress("127.0.0.1", $0) }

    let runtime = try Runtime()
    let node = try await runtime.join(options)
    print("\(words[0]) is open")
    while let line = readLine() {
      let words = line.split(separator: " ").map(String.init)
      guard words.count == 3, let count = Int(words[2]) else {
        let keepers = await node.status()?.members.count(where: \.isVoter) ?? 0
        print("\(keepers) keep the carts; say CUSTOMER ITEM COUNT")
        continue
      }
      do {
        print(try await put(count, words[1], intoCartOf: words[0], at: node))
      } catch {
        print("not taken: \(error)")
      }
    }
    await ShutdownSignal.wait(orInputPipeCloses: true)
    await runtime.shutdown(within: .seconds(5))
  }

  static func put(
    _ count: Int, _ item: String, intoCartOf customer: String, at node: Node
  ) async throws -> String {
    func change(_ session: Session) async throws -> Cart {
      // Takes effect once, even if others change the cart or a process dies meanwhile.
      try await session.update(else: Cart()) { cart in
        let sum = cart.items[item, default: 0] + count
        cart.items[item] = sum > 0 ? sum : nil
        return cart
      }.result
    }
    let cart: Cart
    do {
      cart = try await change(node.sessions.session(named: customer))
    } catch let failure as SessionFailure where [.unknown, .closed].contains(failure.code) {
      cart = try await change(node.sessions.open(named: customer).session)
    }
    let items = cart.items.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" }
    return "\(customer) has \(items.joined(separator: ", "))"
  }
}
