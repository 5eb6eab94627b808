import AloftSystem
import BenchHarness
import BenchSupport
import Foundation

/// The part of 11-endtoend with encrypted clients: all are connected to one node, which is killed,
/// and come back to the others. In turn with it, the same cores make full TLS handshakes in memory
/// and do nothing else, which is the most that they could do.
struct EncryptedReturn {
  let context: RunContext
  let clients: Int
  private static let nodes = 4

  init(_ context: RunContext) {
    self.context = context
    clients = context.size(2_000, quick: 50)
  }

  var config: String {
    "connections=\(clients) tls nodes=\(Self.nodes) kill=their-node"
  }

  func measure() throws -> [Figure] {
    context.progress.step("\(EndToEndScenario.id) \(config), opening")
    let files = try ServerFiles(context.machine)
    let peer = TLSHandshakes(files, context)
    defer { peer?.stop() }
    var rates: [Double] = []
    func measurePeer() throws {
      if let peer { rates.append(try peer.rate(milliseconds: context.size(2_000, quick: 150))) }
    }
    let rig = try ReturnRig(clients, nodes: Self.nodes, files, context)
    defer { rig.stop() }
    try rig.open()
    try measurePeer()
    context.progress.detail("until all are back")
    let returned = try rig.kill()
    try measurePeer()
    func line(_ name: String, _ value: Double, _ unit: String, of system: String = "aloft")
      -> Figure
    {
      Figure(
        system: system, scenario: EndToEndScenario.id, config: config, figure: name, value: value,
        unit: unit, run: context.run)
    }
    let rate = Double(returned.count) / returned.last
    let own = [
      line("clients_back", Double(returned.count), "connections"),
      line("handshakes_per_s", rate, "1/s"),
      line("back_p50_s", returned.median, "s"), line("back_p99_s", returned.percentile99, "s"),
      line("back_max_s", returned.last, "s"),
      line("lost", Double(clients - returned.count), "connections"),
      line("lost_acked", Double(returned.wrong), "1"),
    ]
    guard !rates.isEmpty else { return own }
    let most = Quantiles.median(rates)
    return own + [
      line("ratio_to_floor_openssl", rate / most, "x"),
      line("handshakes_per_s", most, "1/s", of: "floor-openssl"),
    ]
  }
}

/// The program `tls-handshakes`, on all cores.
private struct TLSHandshakes {
  private let program: Child

  /// Nil, with a word about it, where it isn't installed.
  init?(_ files: ServerFiles, _ context: RunContext) {
    let path = context.machine.peers + "/tls-handshakes"
    guard FileManager.default.isExecutableFile(atPath: path),
      let program = try? Child(path: path, arguments: [files.certificate, files.key], cpu: nil),
      (try? program.readLine(within: .seconds(10))) == "ready"
    else {
      context.noteMissing("floor-openssl")
      return nil
    }
    self.program = program
  }

  func rate(milliseconds: Int) throws -> Double {
    let order = "run \(milliseconds)"
    try program.writeLine(order)
    return try PeerProgram.figures(in: program.readLine(within: .seconds(60)), to: order)[0].value
  }

  func stop() { program.stop(grace: .milliseconds(500)) }
}

/// A cluster, and the process with the clients. All may use all cores.
private final class ReturnRig {
  struct Returned {
    var count: Int
    /// Seconds from the kill.
    var median, percentile99, last: Double
    /// Sessions that aren't as they were written.
    var wrong: Int
  }

  private let count: Int
  private let nodeCount: Int
  private let context: RunContext
  private let files: ServerFiles
  private let data: ScratchDirectory
  private let firstPort: UInt16
  private let clients: Child
  private var nodes: [NodeProcess] = []
  /// Depending on the processor, a handshake takes 10 ms of a core, or 0.5.
  private var patience: Duration { .seconds(60 + count / 50) }

  init(
    _ count: Int, nodes: Int, _ files: ServerFiles, _ context: RunContext
  ) throws {
    (self.count, nodeCount, self.files, self.context) = (count, nodes, files, context)
    data = try ScratchDirectory()
    let first = try LoopbackPort.free(inARow: UInt16(nodes))
    firstPort = first
    let ports = (0..<nodes).map { "\(first + UInt16($0))" }.joined(separator: ",")
    clients = try Child(
      path: context.machine.executable,
      arguments: ["role-returning", ports, "--authorities", files.certificate]
        + Self.room(for: count, context.machine), cpu: nil)
    guard try clients.readLine(within: .seconds(10)) == "ready" else {
      throw BenchError("\(clients.name) isn't ready")
    }
  }

  /// Event loops for all cores. Where a process may not have as many descriptors as there are
  /// connections, each loop has a table of its own.
  private static func room(for connections: Int, _ machine: Machine) -> [String] {
    // The system doesn't give each loop the same number.
    let each = machine.descriptorsMax - 2 * SpreadPlan.reserve
    let isOne = connections < each
    let loops = max(machine.cores.count, isOne ? 1 : connections * 5 / 4 / each + 1)
    return ["--loops", "\(loops)", "--connections", "\(connections * 5 / 4 + 512)"]
      + (isOne ? [] : ["--private-descriptors"])
  }

  private func add() throws {
    let node = try NodeProcess(
      .aloft, index: nodes.count, machine: context.machine, data: data.path,
      seed: nodes.first?.address, cpu: nil,
      options: [
        "--session-port", "\(firstPort + UInt16(nodes.count))", "--certificate",
        files.certificate, "--certificate-key", files.key,
      ] + Self.room(for: count, context.machine))
    nodes.append(node)
    try node.waitUntilReady()
  }

  /// Connects all clients to the first node, because there is no other one yet.
  func open() throws {
    try add()
    try expect("open \(count)", "opened \(count)")
    while nodes.count < nodeCount { try add() }
    for node in nodes { _ = try node.order("settled \(nodeCount)", "settled") }
    try expect("create", "created \(count)")
  }

  func kill() throws -> Returned {
    let killed = monotonicNow()
    nodes[0].child.signal(SIGKILL)
    let times = try ask("returned \(killed)").dropFirst().compactMap { Double($0) }
    let checked = try ask("check").dropFirst().compactMap { Int($0) }
    guard times.count == 4, checked.count == 2 else { throw BenchError("clients tell no times") }
    return Returned(
      count: Int(times[0]), median: times[1] / 1e9, percentile99: times[2] / 1e9,
      last: times[3] / 1e9, wrong: checked[1])
  }

  private func ask(_ order: String) throws -> [Substring] {
    try clients.writeLine(order)
    return try clients.readLine(within: patience).split(separator: " ")
  }

  private func expect(_ order: String, _ answer: String) throws {
    let said = try ask(order).joined(separator: " ")
    guard said == answer else { throw BenchError("clients say `\(said)` to `\(order)`") }
  }

  func stop() {
    clients.stop(grace: .zero)
    for node in nodes { node.child.stop(grace: .zero) }
  }
}
