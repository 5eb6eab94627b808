import Aloft
import AloftNode
import Dispatch
import Glibc

func say(_ line: String) { _ = (line + "\n").withCString { write(1, $0, strlen($0)) } }

/// A node for the scripts in Tests/entities. Its variables are NAME, KEY, LISTEN, LOOPS, TIMING,
/// DUE, and STORE or else DATA, SEEDS and INIT. It answers each line with one that begins `=`.
@main
struct Probe: AsyncProgram {
  static func setting(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }

  static func run() async throws {
    let keys: [[UInt8]] = [Array((setting("KEY") ?? "").utf8)]
    var options = NodeOptions(name: setting("NAME") ?? "", keys: keys, data: setting("DATA") ?? "")
    options.store = setting("STORE")
    options.listen = setting("LISTEN").flatMap { SocketAddress(text: $0) } ?? options.listen
    options.seeds = setting("SEEDS").flatMap { SocketAddress(text: $0) }.map { [$0] } ?? []
    options.timing = setting("TIMING").flatMap { .init(rawValue: $0) } ?? .standard
    options.plaintextOffLoopback = true
    if setting("INIT") != nil { try Node.initializeCluster(in: options.data) }
    let runtime = try Runtime(.init(eventLoops: setting("LOOPS").flatMap { Int($0) } ?? 1))
    let node = try await runtime.join(options, within: .seconds(120)) { [name = options.name] in
      say("event \(name) \($0)")
    }
    let shop = try await Shop(node)
    let counting = try await Counting(node, shop)
    let rates = try await Rates(node)
    let delay: Int = setting("DUE").flatMap { Int($0) } ?? 0
    let loads = try await Loads(node, shop, dueIn: .seconds(delay))
    say("= \(await node.address)")
    for await words in input() {
      switch words[0] {
      case "owners":
        let status: Node.Status? = await node.status()
        let owners: Int? = status?.members.count {
          $0.state == .up && $0.slots > 2_000 && ($0.isVoter || options.store != nil)
        }
        say("= \(status?.isAccepting == true ? owners ?? 0 : 0)")
      case "weight":
        try await node.setWeight(node.name, UInt16(words[1]) ?? 0)
        say("= done")
      case "try": say("= \(try await loads.obey(words[1], words[2...].compactMap { Int($0) }))")
      case "measure":
        say("= \(try await rates.measure(words[1], words[2...].compactMap { Int($0) }))")
      default: say("= \(await counting.obey(words))")
      }
    }
    await runtime.shutdown(within: .seconds(30))
    say("= \(runtime.shutdownReport?.description ?? "")")
  }

  private static func input() -> AsyncStream<[String]> {
    let (lines, sink) = AsyncStream.makeStream(of: [String].self)
    DispatchQueue.global().async {
      while let line: String = readLine() {
        sink.yield(line.split(separator: " ").map(String.init))
      }
      sink.finish()
    }
    return lines
  }
}
