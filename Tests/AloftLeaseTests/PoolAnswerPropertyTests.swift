import Aloft
import RuntimeSupport
import TestSupport
import Testing

/// Random framed protocols, with one request in each write and at most one message in answer, over
/// real connections: however leases end, no borrower reads another's answer.
@Suite(.timeLimit(.minutes(5))) struct PoolAnswerPropertyTests {
  /// What the upstream does with a request, whose first byte this is.
  enum Request: UInt8, CaseIterable {
    case quick = 0x41
    case slow
    case oneWay
    /// The answer comes at the worst moment, which is just after the connection's next request. It
    /// stands for a very slow one, and for the error of a write that is otherwise one-way.
    case late
  }

  enum Exit: CaseIterable {
    case dropped, droppedTry, droppedLocal, thrown, cancelled, cancelledEnd, cancelledRead
    /// By `end` or by a return from `withLease`, but only if no answer can still come.
    case ended, returned
  }

  /// Wraps a connection without telling the pool.
  struct Wrapper: Sendable { let connection: AsyncConnection }

  struct Pair: PoolResource {
    let connections: [AsyncConnection]

    func joinedPool(as member: PoolMember) {
      for connection in connections { connection.joinedPool(as: member) }
    }
  }

  /// One lease: for each connection its pipelined requests, and how many answers are read.
  struct Visit: Sendable {
    let name: String
    var parts: [(requests: [Request], reads: Int)] = []
    var exit: Exit
    private var isComplete: Bool = true

    init(_ name: String, of kinds: [Request], connections: Int, _ random: inout SeededRandom) {
      self.name = name
      exit = Exit.allCases[random.below(Exit.allCases.count)]
      for _ in 0..<connections {
        let requests: [Request] = (0..<random.below(4)).map { _ in kinds[random.below(kinds.count)]
        }
        let answers: Int = requests.count { $0 != .oneWay }
        let readable: Int = requests.last == .late ? answers - 1 : answers
        let reads: Int = random.below(3) == 0 ? random.below(readable + 1) : readable
        parts.append((requests, reads))
        if reads < answers { isComplete = false }
      }
      if !isComplete, exit == .ended || exit == .returned { exit = .dropped }
    }
  }

  struct Tally {
    var leases: Int = 0
    var opened: Int = 0
    var own: Int = 0
    var foreign: [String] = []
  }

  /// The borrowers of one pool.
  struct Borrowers<Resource: Sendable>: Sendable {
    let pool: Pool<Resource>
    let connections: @Sendable (Resource) -> [AsyncConnection]
    let tally: Guarded<Tally>

    private func note(_ answer: [UInt8], in visit: Visit) {
      let asker = String(decoding: answer.dropFirst(), as: UTF8.self)
      tally.with {
        if asker == visit.name { $0.own += 1 } else { $0.foreign.append("\(visit) read \(asker)") }
      }
    }

    private func talk(_ visit: Visit, _ resource: Resource) async throws {
      tally.with { $0.leases += 1 }
      for (connection, part) in zip(connections(resource), visit.parts) {
        for request in part.requests {
          try await connection.write([request.rawValue] + visit.name.utf8)
        }
        var messages = connection.messages.makeAsyncIterator()
        for _ in 0..<part.reads { note(try #require(try await messages.next()), in: visit) }
      }
    }

    /// As a time-out does, whose error the borrower swallows.
    private func cancelRead(_ visit: Visit, _ resource: Resource) async {
      await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask {
          for try await answer in connections(resource)[0].messages { note(answer, in: visit) }
        }
        await Task.yield()
        group.cancelAll()
      }
    }

    func make(_ visit: Visit, _ local: LocalPool<Resource>) async throws {
      if visit.exit == .droppedLocal, let lease = local.tryLease() {
        return try await talk(visit, lease.resource)
      }
      if visit.exit == .droppedTry, let lease = pool.tryLease() {
        return try await talk(visit, lease.resource)
      }
      switch visit.exit {
      case .dropped, .droppedTry, .droppedLocal, .ended:
        let lease: Lease<Resource> = try await pool.lease()
        try await talk(visit, lease.resource)
        if visit.exit == .ended { try lease.end() }
      case .cancelledEnd:
        try await Task {
          let lease: Lease<Resource> = try await pool.lease()
          try await talk(visit, lease.resource)
          withUnsafeCurrentTask { $0?.cancel() }
          try lease.end()
        }.value
      case .thrown, .cancelled, .cancelledRead, .returned:
        do { try await Task { try await leaveBody(visit) }.value } catch is Told {}
      }
    }

    private func leaveBody(_ visit: Visit) async throws {
      try await pool.withLease { resource in
        try await talk(visit, resource)
        if visit.exit == .thrown { throw Told(word: "gave up") }
        if visit.exit == .cancelled { withUnsafeCurrentTask { $0?.cancel() } }
        if visit.exit == .cancelledRead { await cancelRead(visit, resource) }
      }
    }
  }

  private static func serve(_ connection: AsyncConnection) async throws {
    var held: [UInt8]?
    for try await request in connection.messages {
      if let answer: [UInt8] = held.take() { try await connection.write(answer) }
      switch try #require(Request(rawValue: request[0])) {
      case .quick: try await connection.write(request)
      case .slow:
        try await Task.sleep(for: .milliseconds(1))
        try await connection.write(request)
      case .oneWay: break
      case .late: held = request
      }
    }
  }

  /// - Parameter isCareless: the fault that the property must see. Its borrowers vouch for leases
  ///   that they should drop.
  private static func run<Resource: Sendable>(
    seed: UInt64, isCareless: Bool, connections count: Int = 1,
    wrap: @escaping @Sendable ([AsyncConnection]) -> Resource,
    unwrap: @escaping @Sendable (Resource) -> [AsyncConnection]
  ) async throws -> Tally {
    var random = SeededRandom(seed: seed)
    var framing = ConnectionOptions()
    if random.below(2) == 0 {
      framing.lineBytesMax = 64
    } else {
      framing.framing = .lengthPrefixed(max: 64)
    }
    let kinds: [Request] = [.quick, .late] + (0..<4).map { _ in Request.allCases[random.below(4)] }
    var options = PoolOptions(size: 1 + random.below(2))
    options.waitMax = nil
    let ping: @Sendable (Resource) async -> Bool = {
      (try? await unwrap($0)[0].echo("Aping")) != nil
    }
    let tally = Guarded(Tally())
    try await Runtime.with(.init(eventLoops: 2, connectionsMax: 1_024), drain: .zero) { runtime in
      let listener: Listener = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: framing, serve: serve)
      let pool: Pool<Resource> = try Pool(
        runtime, options,
        open: { [framing] in
          var all: [AsyncConnection] = []
          while all.count < count {
            all.append(try await runtime.connect(to: listener.address, options: framing))
          }
          tally.with { $0.opened += 1 }
          return wrap(all)
        }, check: random.below(2) == 0 ? ping : nil, reset: random.below(2) == 0 ? ping : nil)
      let borrowers = Borrowers(pool: pool, connections: unwrap, tally: tally)
      try await withThrowingDiscardingTaskGroup { group in
        for number in 0...random.below(3) {
          let visits: [Visit] = (0..<40).map {
            var visit = Visit("\(number).\($0)", of: kinds, connections: count, &random)
            if isCareless { visit.exit = .ended }
            return visit
          }
          group.addTask(executorPreference: runtime.eventLoops[number % 2].executor) {
            let local: LocalPool<Resource> = pool.local
            for visit in visits { try await borrowers.make(visit, local) }
          }
        }
      }
    }
    return tally.now
  }

  private static func run(seed: UInt64, isCareless: Bool = false) async throws -> Tally {
    switch seed % 3 {
    case 0: try await run(seed: seed, isCareless: isCareless, wrap: { $0[0] }, unwrap: { [$0] })
    case 1:
      try await run(
        seed: seed, isCareless: isCareless, wrap: { Wrapper(connection: $0[0]) },
        unwrap: { [$0.connection] })
    default:
      try await run(
        seed: seed, isCareless: isCareless, connections: 2, wrap: Pair.init, unwrap: \.connections)
    }
  }

  @Test("No borrower reads another's answer")
  func ownAnswers() async throws {
    var reused: Int = 0
    for seed in 0..<UInt64(testSize(24, short: 12, long: 600)) {
      let tally: Tally = try await Self.run(seed: seed)
      #expect(tally.foreign.isEmpty, "seed \(seed): \(tally.foreign.prefix(1))")
      #expect(tally.own > 0, "seed \(seed)")
      reused += tally.leases - tally.opened
    }
    #expect(reused > 0)
  }

  @Test("The property sees borrowers who vouch for connections with answers under way")
  func carelessBorrowers() async throws {
    var foreign: Int = 0
    for seed in 0..<UInt64(3) {
      foreign += try await Self.run(seed: seed, isCareless: true).foreign.count
    }
    #expect(foreign > 0)
  }

  @Test("One-way writes share a connection if the program says so", arguments: [false, true])
  func oneWay(isEnded: Bool) async throws {
    try await LineUpstream.with { upstream, runtime in
      let pool: Pool<AsyncConnection> = try upstream.pool(in: runtime, size: 1, hasCheck: false)
      for _ in 0..<5 {
        let lease: Lease<AsyncConnection> = try await pool.lease(waitMax: ample)
        try await lease.resource.write("note")
        if isEnded { try lease.end() }
      }
      try await until("all have come") { upstream.asked.load(ordering: .relaxed) == 5 }
      try await until("the last is back or replaced") { try await pool.statistics.idle == 1 }
      #expect(try await pool.statistics.opened == (isEnded ? 1 : 6))
    }
  }
}
