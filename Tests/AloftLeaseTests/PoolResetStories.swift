import Aloft
import RuntimeSupport
import TestSupport
import Testing

/// Borrowers that fail within a transaction: no later one commits their half of it.
@Suite(.timeLimit(.minutes(3))) struct PoolResetStories {
  /// Stands for a connection to a database.
  final class Database: Sendable {
    let uncommitted: Guarded<[String]> = .init([])

    func run(_ statement: String) { uncommitted.with { $0.append(statement) } }
  }

  enum Exit: CaseIterable { case thrown, dropped, droppedTry, droppedLocal, droppedCallback }
  enum Reset: CaseIterable { case absent, succeeds, fails }

  private static func fail(by exit: Exit, _ pool: Pool<Database>) async throws {
    switch exit {
    case .thrown:
      try? await pool.withLease {
        $0.run("debit")
        throw Told(word: "refused")
      }
    case .dropped: try await pool.lease().resource.run("debit")
    case .droppedTry:
      try await until("it is idle") { pool.tryLease()?.resource.run("debit") != nil }
    case .droppedLocal:
      try await until("it is idle") { pool.local.tryLease()?.resource.run("debit") != nil }
    case .droppedCallback:
      pool.lease { if case .success(let lease) = consume $0 { lease.resource.run("debit") } }
    }
  }

  @Test("The resource is closed or reset", arguments: Exit.allCases, Reset.allCases)
  func openTransaction(exit: Exit, reset: Reset) async throws {
    let rollBack: @Sendable (Database) async -> Bool = {
      if reset == .succeeds { $0.uncommitted.with { $0 = [] } }
      return reset == .succeeds
    }
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      var options = PoolOptions(size: 1)
      (options.waitMax, options.checkMax, options.idleCheckMax) = (nil, nil, nil)
      let pool: Pool<Database> = try Pool(
        runtime, options, open: { Database() }, check: { _ in true },
        reset: reset == .absent ? nil : rollBack)
      let first: Database = try await pool.withLease { $0 }
      try await Task(executorPreference: runtime.eventLoops[0].executor) {
        try await Self.fail(by: exit, pool)
      }.value
      try await pool.withLease { next in
        #expect(next.uncommitted.now.isEmpty)
        #expect((next === first) == (reset == .succeeds))
      }
    }
  }

  @Test(
    "A program that only tries finds a resource again", arguments: [false, true], [false, true])
  func replaced(isLocal: Bool, isCancelled: Bool) async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let pool: Pool<Database> = try Pool(runtime, PoolOptions(size: 1), open: { Database() })
      try await pool.lease(waitMax: ample).end()
      let drop: @Sendable () -> Bool = {
        if isCancelled { withUnsafeCurrentTask { $0?.cancel() } }
        return isLocal
          ? pool.local.tryLease()?.resource.run("debit") != nil
          : pool.tryLease()?.resource.run("debit") != nil
      }
      for _ in 0..<3 {
        try await until("one is idle") {
          await Task(executorPreference: runtime.eventLoops[0].executor) { drop() }.value
        }
      }
      try await until("the last is replaced") { try await pool.statistics.opened == 4 }
    }
  }

  @Test("A connection is reset only if no answer is outstanding", arguments: [false, true])
  func outstanding(isRead: Bool) async throws {
    try await LineUpstream.with { upstream, runtime in
      let pool: Pool<AsyncConnection> = try Pool(
        runtime, PoolOptions(size: 1),
        open: { try await runtime.connect(to: upstream.address, options: LineUpstream.options) },
        reset: { (try? await $0.echo("rollback")) != nil })
      try? await pool.withLease(waitMax: ample) {
        if isRead { _ = try await $0.echo("debit") } else { try await $0.write("debit") }
        throw Told(word: "refused")
      }
      #expect(try await pool.withLease(waitMax: ample) { try await $0.echo("mine") } == "mine")
      #expect(try await pool.statistics.opened == (isRead ? 1 : 2))
    }
  }

  @Test("A holder stops waiting on its wrapper's connection when its lease is taken back")
  func interrupted() async throws {
    struct Client { let connection: AsyncConnection }
    try await LineUpstream.with { upstream, runtime in
      let isClosed = Guarded(false)
      let pool: Pool<Client> = try Pool(runtime, size: 1) {
        Client(
          connection: try await runtime.connect(to: upstream.address, options: LineUpstream.options)
        )
      } close: { _ in
        isClosed.with { $0 = true }
      }
      async let holder: Void = pool.withLease(waitMax: ample) { client in
        await #expect(throws: (any Error).self) { try await client.connection.echo("note") }
        #expect(!isClosed.now)
      }
      try await until("it has asked") { upstream.asked.load(ordering: .relaxed) == 1 }
      await pool.drain(within: .zero)
      try await holder
      try await until("it is closed") { isClosed.now }
    }
  }
}
