internal import AloftClusterSim
internal import AloftNodeSim
internal import AloftRaft
internal import AloftSession
internal import ArgumentParser

/// Simulates clusters from seeds, and prints violations with the events that led to them.
@main
struct AloftSimCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "aloft-sim",
    abstract: "Simulates clusters: each seed is a history of crashes, partitions and slow disks.")

  @Option(help: "The one seed to replay, with its trace if it fails.")
  var seed: UInt64?

  @Option(help: "A range of seeds, such as 1...1000.")
  var seeds: String?

  @Option(help: "Starts no further history after this number of seconds; 0 for no limit.")
  var seconds: UInt64 = 0

  @Flag(help: "Start no further history after one that has failed.")
  var stopAtFailure: Bool = false

  @Option(help: "Number of nodes, 1 to 100. Default: 1 to 9 by the seed; with sessions, 1 to 5.")
  var nodes: Int?

  @Option(help: "Events of each history before all faults are healed; with sessions, 0.5 ms each.")
  var events = 8_000

  @Option(help: "A fault to be injected into the nodes.")
  var fault: SeededFault?

  @Option(help: "Number of sessions that whole nodes and their clients use; 0 for none.")
  var sessions = 0

  @Option(help: "Number of these clients, and of writers that are busy at a time.")
  var clients = 4

  @Option(help: "Number of programs that keep using a session to which they are attached.")
  var holders: UInt8 = 3

  @Flag(help: "Keep the cluster in a simulated database, with --sessions or --departures.")
  var store: Bool = false

  @Option(help: "Let the database refuse this, and demand service beside it; with --sessions.")
  var refusal: DatabaseRefusal?

  @Option(help: "Let the leader's commits wait for longer than a lease lasts; with --sessions.")
  var congestion: CongestionStory?

  @Flag(help: "Let thousands of a client's writes become overdue at one moment.")
  var overdueWrites: Bool = false

  @Option(help: "Maximum latency of the network, in milliseconds.")
  var delayMs = 2

  @Flag(help: "Add hung disks, distance, throttling and partial partitions; raise --events, too.")
  var hardships: Bool = false

  @Flag(help: "Let a loss of power tear the log's mark, too; with --sessions.")
  var tornMarks: Bool = false

  @Flag(help: "Move slots all the time, beside a far node and broken links; with --sessions.")
  var moves: Bool = false

  @Option(help: "Give one link this lasting fault, and demand service in time; with --sessions.")
  var badLink: LinkFault?

  @Flag(help: "Kill a third node, too, if the cluster can spare it; with --bad-link.")
  var failover: Bool = false

  @Flag(help: "Cut a minority on a store off from its peers, one way first; with --sessions.")
  var cutOff: Bool = false

  @Flag(help: "Repeat writes of all kinds with callers' idempotency keys; with --sessions.")
  var keys: Bool = false

  @Option(help: "A fault to be injected into the sessions.")
  var sessionFault: SessionFault?

  @Flag(help: "Simulate whole nodes with calls and messages, one of which departs.")
  var departures: Bool = false

  @Option(help: "A fault to be injected, with --departures.")
  var departureFault: DepartureFault?

  @Flag(help: "Simulate whole nodes that get more writes than their storage takes.")
  var overload: Bool = false

  @Flag(help: "Simulate an overload by one principal, beside its reads and another's writes.")
  var fairness: Bool = false

  @Flag(help: "Give an overload's clients a prefix token, and a principal for each session.")
  var prefixToken: Bool = false

  @Option(help: "Simulate whole nodes under this load, which makes queues.")
  var queueStory: QueueStory?

  @Flag(help: "Let owners store one write at a time, so that the others queue; with --sessions.")
  var longQueues: Bool = false

  @Option(help: "The whole nodes' limit for the wait of writes, in milliseconds.")
  var writeWaitMax: Int?

  @Flag(
    help: "Simulate whole nodes with entities: faults for an odd seed, a deploy for an even one.")
  var entities: Bool = false

  @Flag(help: "Simulate entities that pay each other through a deploy, faults and an outage.")
  var bank: Bool = false

  @Flag(help: "Simulate orders with timers, events and effects through the same.")
  var shop: Bool = false

  @Flag(help: "Simulate the replicated log by itself, with its storage.")
  var log = false

  @Option(help: "A fault to be injected into the log, with --log.")
  var logFault: RaftFault?

  @Option(help: "Number of the last lines of the trace to print.")
  var lines = 200

  @Flag(help: "Print the trace even if there is no violation.")
  var trace = false

  func run() throws {
    if log {
      try run(total: LogWorldResult(seed: 0)) { seed in
        LogWorld(seed: seed, options: try logOptions(seed)).run()
      }
    } else if try runsWholeNodes() {
      if let seed: UInt64 = IsolatedHistory.ownSeed {
        return IsolatedHistory.report(try runWholeNodes(seed))
      }
      try run(total: IsolatedHistory()) { seed in
        _ = try nodeOptions(seed)
        return IsolatedHistory(seed: seed)
      }
    } else {
      try run(total: ClusterSimResult(seed: 0)) { seed in
        ClusterSim(seed: seed, options: try options(seed)).run()
      }
    }
  }

  /// Runs a history for each seed, and prints the violations and the sums of the counts.
  private func run<Result: SimResult>(
    total: Result, _ history: (UInt64) throws -> Result
  ) throws {
    var total = total
    var failed = 0
    let end = ContinuousClock.now + .seconds(Int64(seconds))
    for seed in try range() {
      if seconds > 0 && ContinuousClock.now >= end || stopAtFailure && failed > 0 { break }
      let result = try history(seed)
      total.add(result)
      if let violation = result.violation {
        failed += 1
        print("seed \(seed): \(violation)")
      }
      if self.seed != nil, trace || result.violation != nil {
        for line in result.trace.suffix(lines) { print(line) }
      }
    }
    print("\(total.summary) failed=\(failed)")
    if failed > 0 { throw ExitCode.failure }
  }

  func range() throws -> ClosedRange<UInt64> {
    if let seed { return seed...seed }
    let ends = (seeds ?? "1...100").split(separator: ".").compactMap { UInt64($0) }
    guard ends.count == 2, ends[0] <= ends[1] else {
      throw ValidationError("--seeds must be two numbers, such as 1...1000")
    }
    return ends[0]...ends[1]
  }

  func options(_ seed: UInt64) throws -> ClusterSimOptions {
    var options = ClusterSimOptions()
    options.nodes = nodes ?? Int(1 + seed % 9)
    guard (1...100).contains(options.nodes) else {
      throw ValidationError("--nodes must be between 1 and 100")
    }
    options.events = events
    if hardships {
      (options.hasHardships, options.rest) = (true, 24_000_000_000)
      options.misfortune = 20_000_000...2_000_000_000
    }
    options.isTraced = self.seed != nil
    guard (1...1_000).contains(delayMs), clients > 0 else {
      throw ValidationError("--delay-ms must be between 1 and 1000, and --clients at least 1")
    }
    options.delay = 20_000...(delayMs * 1_000_000)
    options.faults = Set([fault].compactMap(\.self))
    return options
  }
}

extension SeededFault: ExpressibleByArgument {}
extension SessionFault: ExpressibleByArgument {}
extension QueueStory: ExpressibleByArgument {}
extension LinkFault: ExpressibleByArgument {}
extension DatabaseRefusal: ExpressibleByArgument {}
extension CongestionStory: ExpressibleByArgument {}
extension DepartureFault: ExpressibleByArgument {}

extension RaftFault: ExpressibleByArgument {
  /// By its name, not by its number.
  init?(argument: String) {
    guard let fault = Self.allCases.first(where: { "\($0)" == argument }) else { return nil }
    self = fault
  }

  static var allValueStrings: [String] { allCases.map { "\($0)" } }
}
