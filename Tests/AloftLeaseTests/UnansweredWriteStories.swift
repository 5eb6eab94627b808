import Aloft
import RuntimeSupport
import Synchronization
import Testing

/// Leases that end with their scope after more writes than reads: the connection is lent again if
/// the protocol is like that, and a late answer still reaches no later borrower.
@Suite(.timeLimit(.minutes(2))) struct UnansweredWriteStories {
  private typealias Lines = Pool<AsyncConnection>

  /// Writes the lines and reads so many by one lease, which it doesn't end.
  @discardableResult
  private static func drop(_ pool: Lines, writing lines: [String], reading count: Int = 0)
    async throws -> [String]
  {
    let lease: Lease<AsyncConnection> = try await pool.lease(waitMax: .seconds(60))
    for line in lines { try await lease.resource.write(line) }
    var answers: [String] = []
    var messages = lease.resource.messages.makeAsyncIterator()
    while answers.count < count, let answer: [UInt8] = try await messages.next() {
      answers.append(String(decoding: answer, as: UTF8.self))
    }
    return answers
  }

  private static func withPool(_ body: (LineUpstream, Lines) async throws -> Void) async throws {
    try await LineUpstream.with { upstream, runtime in
      try await body(upstream, try upstream.pool(in: runtime, size: 1, hasCheck: false))
    }
  }

  /// Drops a lease whose request the upstream answers only once the next borrower has begun.
  private static func askBehindStalled(_ upstream: LineUpstream, _ pool: Lines) async throws
    -> String
  {
    upstream.isStalled.store(true, ordering: .relaxed)
    try await drop(pool, writing: ["secret"])
    return try await pool.withLease(waitMax: .seconds(60)) { connection in
      try await connection.write("mine")
      upstream.isStalled.store(false, ordering: .relaxed)
      var messages = connection.messages.makeAsyncIterator()
      return String(decoding: try await messages.next() ?? [], as: UTF8.self)
    }
  }

  @Test("Writes that are never answered share one connection")
  func oneWay() async throws {
    try await Self.withPool { upstream, pool in
      for number in 0..<200 { try await Self.drop(pool, writing: ["note \(number)"]) }
      try await until("all have come") { upstream.asked.load(ordering: .relaxed) == 200 }
      #expect(try await Self.drop(pool, writing: ["list"], reading: 2) == ["list", "list"])
      #expect(try await pool.statistics.opened == 1)
    }
  }

  @Test("So do requests of several writes, and answers of several messages", arguments: [1, 2])
  func uneven(reads: Int) async throws {
    try await Self.withPool { _, pool in
      for number in 0..<20 {
        let lines: [String] = reads == 1 ? ["note", "note", "end \(number)"] : ["list \(number)"]
        let answers: [String] = try await Self.drop(pool, writing: lines, reading: reads)
        #expect(answers == Array(repeating: lines[lines.count - 1], count: reads))
      }
      #expect(try await pool.statistics.opened == 1)
    }
  }

  @Test(
    "One-way writes mix with requests, and a request that is left unread still closes",
    arguments: [false, true])
  func mixed(beginsWithRequest: Bool) async throws {
    try await Self.withPool { upstream, pool in
      if beginsWithRequest { try await Self.drop(pool, writing: ["get"], reading: 1) }
      for number in 0..<20 {
        try await Self.drop(pool, writing: ["note \(number)"])
        let request: [String] = ["get \(number)"]
        #expect(try await Self.drop(pool, writing: request, reading: 1) == request)
      }
      let opened: Int = beginsWithRequest ? 2 : 1
      #expect(try await pool.statistics.opened == opened)
      upstream.isStalled.store(true, ordering: .relaxed)
      try await Self.drop(pool, writing: ["get secret"])
      try await pool.withLease { _ in upstream.isStalled.store(false, ordering: .relaxed) }
      #expect(try await pool.statistics.opened == opened + 1)
    }
  }

  @Test("An answer that outlasts the wait is sorted out", arguments: [false, true])
  func stalled(beginsWithRequest: Bool) async throws {
    try await Self.withPool { upstream, pool in
      if beginsWithRequest { try await Self.drop(pool, writing: ["get"], reading: 1) }
      for _ in 0..<3 { #expect(try await Self.askBehindStalled(upstream, pool) == "mine") }
      #expect(try await pool.statistics.opened == 4)
    }
  }

  @Test("An error or a cancellation closes the connection, whatever the pool has learned")
  func failures() async throws {
    try await Self.withPool { _, pool in
      try await Self.drop(pool, writing: ["note"])
      try? await pool.withLease(waitMax: .seconds(60)) {
        try await $0.write("note")
        throw PoolDoubtStories.GaveUp()
      }
      try await Task {
        let lease: Lease<AsyncConnection> = try await pool.lease()
        try await lease.resource.write("note")
        unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
      }.value
      try await Self.drop(pool, writing: [])
      #expect(try await pool.statistics.opened == 3)
    }
  }
}
