import Aloft
import BenchHarness
import BenchSupport
import Foundation
import Synchronization

/// Names of 24 bytes for mailboxes on two event loops, one on each core: registered from both,
/// looked up from both, and sent to by name from both to both; every message accounted for. Then
/// a registry that grows to 10 million names, each call timed, while another thread looks up.
package struct RegistryScenario: Scenario {
  package static let id = "3-registry"
  package static let title = "Registry routing"
  package static let runsShared = true

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    let all: [Int] = context.size([1_000, 100_000, 1_000_000], quick: [1_000, 100_000])
    let sizes: [Int] = try context.chosen(all) { "names=\($0)" }
    let kinds: [PeerKind] = context.isAbridged ? [.go, .otp] : [.liburcu, .go, .otp, .aloftC]
    let peers = PeerProgram.start(kinds, context)
    let figures = try measureEach(sizes, name: { "names=\($0)" }) {
      try RegistryPart(context, names: $0, peers).figures()
    }
    return try context.partWords == nil && !context.isAbridged ? figures + growth(context) : figures
  }

  private func growth(_ context: RunContext) throws -> [Figure] {
    let names = context.size(10_000_000, quick: 200_000)
    context.progress.step("\(Self.id) growth to \(names) names")
    let outcome = try RegistryGrowth.run(names: names)
    let config = "names=\(names) growth while looked-up"
    return outcome.map {
      figure(context, system: "aloft", config: config, $0.name, $0.value, $0.unit)
    }
  }
}

/// One number of names.
private struct RegistryPart {
  let context: RunContext
  let names: Int
  private let peers: [PeerProgram]

  /// A million names are as many processes in Erlang, and goroutines in Go: some gigabytes.
  private static let peersNamesMax = 100_000

  init(_ context: RunContext, names: Int, _ peers: [PeerProgram]) {
    self.context = context
    self.names = names
    self.peers = names <= context.size(Self.peersNamesMax, quick: 1_000) ? peers : []
  }

  private func config(_ more: String) -> String {
    "names=\(names) name-bytes=24 loops=2" + (more.isEmpty ? "" : " " + more)
  }

  private func line(_ config: String, _ name: String, _ value: Double, _ unit: String) -> Figure {
    RegistryScenario().figure(
      context, system: "aloft", config: self.config(config), name, value, unit)
  }

  /// Ours in turn with those peers, which answer an order.
  private func inTurn(
    _ more: String, beside peers: [PeerProgram], _ order: String,
    _ ours: @escaping () throws -> [Line]
  ) throws -> [Figure] {
    let others = peers.map { peer in
      Contender(name: peer.kind.rawValue) { try peer.measure(order) }
    }
    return try Turns.figures(
      RegistryScenario(), context, config: config(more),
      rounds: context.rounds(of: 1 + others.count),
      [Contender(name: "aloft", measure: ours)] + others)
  }

  /// Those that hash a name at each call.
  private var hashingPeers: [PeerProgram] { peers.filter { $0.kind == .go || $0.kind == .otp } }

  /// The same order to Aloft in C, where that is built, and to the peers that hash at each call.
  private func inC(_ more: String, ours: String, theirs: String) throws -> [Figure] {
    try peers.filter { $0.kind == .aloftC }.flatMap { c in
      try inTurn(more, beside: hashingPeers, theirs) { try c.measure(ours) }
    }
  }

  func figures() throws -> [Figure] {
    context.progress.step("\(RegistryScenario.id) names=\(names)")
    let rig = try RegistryRig(names: names)
    defer { rig.stop() }
    for peer in peers { _ = try peer.measure("names \(names)") }
    context.progress.detail("registrations")
    var figures = try registrations(rig)
    context.progress.detail("look-ups")
    figures += try lookups(rig)
    context.progress.detail("routed")
    figures += try routed(rig)
    context.progress.detail("acknowledged")
    return try figures + acknowledged(rig)
  }

  // MARK: Registrations

  /// Each loop registers every other name. Few names are taken away and registered again, until
  /// there are enough to time; only the registering is timed.
  private func registrations(_ rig: RegistryRig) throws -> [Figure] {
    let rounds = max(1, context.size(1_000_000, quick: 100_000) / names)
    var nanoseconds: UInt64 = 0
    let bytesBefore = rig.registry.memoryBytes
    let half = names / 2
    for round in 0..<rounds {
      let times = try onEach(rig.loops) { position in
        let start = registryClock()
        for index in position * half..<(position + 1) * half {
          try rig.registry.register(rig.names[index], rig.mailboxes[index])
        }
        return registryClock() - start
      }
      nanoseconds += times.max()!
      guard rig.registry.nameCount == names else {
        throw BenchError("\(rig.registry.nameCount) of \(names) names registered")
      }
      if round + 1 == rounds { break }
      _ = try onEach(rig.loops) { position in
        for index in position * half..<(position + 1) * half {
          try rig.registry.unregister(rig.names[index], rig.mailboxes[index])
        }
      }
    }
    let bytes = Double(rig.registry.memoryBytes - (rounds > 1 ? 0 : bytesBefore)) / Double(names)
    var figures = [
      line("", "registrations_per_s", Double(rounds * names) * 1e9 / Double(nanoseconds), "1/s")
    ]
    if names >= 100_000 { figures.append(line("", "bytes_per_name", bytes - 24, "B")) }
    return figures
  }

  // MARK: Look-ups

  private func lookups(_ rig: RegistryRig) throws -> [Figure] {
    let count = context.size(names > 1_000 ? 1_500_000 : 3_000_000, quick: 150_000)
    let strings = rig.strings
    let order = "lookups \(count / 3)"
    let figures = try NameForm.allCases.flatMap { form in
      // Names are hashed in advance on both sides, or on neither.
      let others =
        form == .string ? hashingPeers : peers.filter { form == .hashed && $0.kind == .liburcu }
      return try inTurn(form == .hashed ? "" : "by=\(form)", beside: others, order) {
        let start = registryClock()
        let outcomes = try onEach(rig.loops) { position in
          let found = Self.lookUp(rig, strings[position], form, count, seed: UInt64(position) + 7)
          return (found, registryClock() - start)
        }
        guard outcomes.allSatisfy({ $0.0 == count }) else {
          throw BenchError("\(outcomes.map(\.0)) of \(count) names found")
        }
        // As the peers count: from before the first thread begins until the last one has ended.
        let nanoseconds: UInt64 = outcomes.reduce(0) { max($0, $1.1) }
        let rate = Double(count * outcomes.count) * 1e9 / Double(nanoseconds)
        return [("lookups_per_s", rate, "1/s")]
      }
    }
    return try figures
      + inC("by=bytes call=aloft_registry_look_up", ours: "lookups \(count)", theirs: order)
  }

  private static func lookUp(
    _ rig: RegistryRig, _ strings: [String], _ form: NameForm, _ count: Int, seed: UInt64
  ) -> Int {
    let registry = rig.registry
    var steps = Steps(seed: seed)
    var found = 0
    switch form {
    case .hashed:
      rig.names.withUnsafeBufferPointer { names in
        for _ in 0..<count where registry.lookUp(names[steps.next(below: names.count)]) != nil {
          found += 1
        }
      }
    case .string:
      strings.withUnsafeBufferPointer { strings in
        for _ in 0..<count where registry.lookUp(strings[steps.next(below: strings.count)]) != nil {
          found += 1
        }
      }
    case .batch:
      var left = count
      var chosen: [Registry.Name] = []
      while left > 0 {
        chosen.removeAll(keepingCapacity: true)
        for _ in 0..<min(64, left) {
          chosen.append(rig.names[steps.next(below: rig.names.count)])
        }
        registry.lookUp(each: chosen.span) { _, target in if target != nil { found += 1 } }
        left -= chosen.count
      }
    }
    return found
  }

  // MARK: Messages

  private func routed(_ rig: RegistryRig) throws -> [Figure] {
    let messages = context.size(5_000_000, quick: 500_000)
    let shape = "bytes=\(RoutedPayload.bytes) senders=2"
    let order = "routed \(messages / 20)"
    let figures = try NameForm.allCases.flatMap { form in
      try inTurn(
        shape + (form == .hashed ? "" : " by=\(form)"), beside: form == .string ? hashingPeers : [],
        order
      ) {
        try Self.route(messages, rig, form)
      }
    }
    return try figures
      + inC(
        shape + " by=bytes call=aloft_registry_send_bytes", ours: "routed \(messages / 2)",
        theirs: order)
  }

  private static func route(_ messages: Int, _ rig: RegistryRig, _ form: NameForm) throws -> [Line]
  {
    for receiver in rig.receivers { receiver.reset() }
    let senders = (0..<2).map {
      RoutedSender(rig, $0, messages: messages / 2, form)
    }
    for sender in senders { sender.all = senders }
    let start = registryClock()
    for (position, loop) in rig.loops.enumerated() {
      let sender = senders[position]
      try loop.execute { sender.run() }
    }
    var nanoseconds: UInt64 = 0
    var handled = 0
    var standstill = Standstill()
    while true {
      handled = rig.receivers.reduce(0) { $0 + $1.handled.pointee.load(ordering: .acquiring) }
      nanoseconds = registryClock() - start
      let isDone = senders.allSatisfy { $0.isDone.load(ordering: .acquiring) }
      if isDone, handled + senders.reduce(0, { $0 + $1.refused }) >= messages { break }
      if standstill.isOver(at: handled) { break }
      usleep(200)
    }
    for sender in senders { sender.all = [] }
    let refused = senders.reduce(0) { $0 + $1.refused }
    let sums = (senders.reduce(0) { $0 &+ $1.sum }, rig.receivers.reduce(0) { $0 &+ $1.sum })
    let misrouted = rig.receivers.reduce(0) { $0 + $1.misrouted } + (sums.0 == sums.1 ? 0 : 1)
    var lines: [Line] = [
      ("routed_per_s", Double(handled) * 1e9 / Double(nanoseconds), "1/s"),
      ("lost", Double(messages - handled - refused), "messages"),
      ("refused", Double(refused), "messages"),
      ("mismatched", Double(misrouted), "messages"),
    ]
    var latencies = Latencies()
    for receiver in rig.receivers {
      for sample in receiver.latencies { latencies.add(nanoseconds: sample) }
    }
    lines += latencies.figures.map { ($0.name, $0.microseconds, "us") }
    for receiver in rig.receivers { receiver.reset() }
    return lines
  }

  private func acknowledged(_ rig: RegistryRig) throws -> [Figure] {
    let requests = context.size(2_000_000, quick: 200_000)
    for receiver in rig.receivers { receiver.reset() }
    let sender = RequestSender(rig, requests: requests, outstanding: 1_000)
    let start = registryClock()
    try rig.loops[0].execute { try? sender.begin() }
    var nanoseconds: UInt64 = 0
    var standstill = Standstill()
    while true {
      let done = sender.acknowledged.load(ordering: .acquiring)
      nanoseconds = registryClock() - start
      if done >= requests || standstill.isOver(at: done) { break }
      usleep(200)
    }
    let done = sender.acknowledged.load(ordering: .acquiring)
    let config = "bytes=\(RoutedPayload.bytes) outstanding=1000"
    var latencies = Latencies()
    for sample in sender.latencies { latencies.add(nanoseconds: sample) }
    return [
      line(config, "acked_per_s", Double(done) * 1e9 / Double(nanoseconds), "1/s"),
      line(config, "lost", Double(requests - done), "messages"),
    ] + latencies.figures.map { line(config, $0.name, $0.microseconds, "us") }
  }
}
