import Aloft
import Synchronization

/// What has happened to the resources of one pool, which are numbered from 1 on.
private final class Ledger: Sendable {
  let opened: Atomic<Int> = Atomic(0)
  let checks: Atomic<Int> = Atomic(0)
  let closed: Mutex<[Int]> = Mutex([])
  let members: Mutex<[Int: PoolMember]> = Mutex([:])

  func expectClosed(_ count: Int, _ what: String, line: Int = #line) async throws {
    try await eventually(what, line: line) { closed.withLock { $0 == Array(1...count) } }
  }
}

private struct Thing: PoolResource {
  let number: Int
  let ledger: Ledger

  func joinedPool(as member: PoolMember) { ledger.members.withLock { $0[number] = member } }
}

/// It passes its place in the pool on to a connection of either kind.
private struct Wire: PoolResource {
  let connection: AsyncConnection
  let watched: any PoolResource

  func joinedPool(as member: PoolMember) { watched.joinedPool(as: member) }
}

private func evictions(in runtime: Runtime) async throws {
  var options = PoolOptions(size: 1, overflow: 0)
  check(options.checkAfterIdle == .milliseconds(500), "the default of idle checks")
  options.checkAfterIdle = .milliseconds(20)
  options.waitMax = patience
  let ledger = Ledger()
  let pool = try Pool(runtime, options) {
    Thing(number: ledger.opened.add(1, ordering: .relaxed).newValue, ledger: ledger)
  } close: { thing in
    ledger.closed.withLock { $0.append(thing.number) }
  } check: { _ in
    ledger.checks.add(1, ordering: .relaxed).newValue > 0
  }
  try await eventually("an idle resource is checked") {
    check(try await pool.withLease { $0.number } == 1, "and lent again")
    try await Task.sleep(for: .milliseconds(50))
    return ledger.checks.load(ordering: .relaxed) > 0
  }
  pool.evict { $0.number == 1 }
  try await ledger.expectClosed(1, "the pool evicts a resource")

  check(try await pool.withLease { $0.number } == 2, "its successor")
  ledger.members.withLock { $0[2] }?.evict()
  try await ledger.expectClosed(2, "a resource evicts itself")

  try await eventually("a loop's lease") {
    try await pool.withLease { _ in }
    return try await runtime.eventLoops[0].run {
      guard let lease: LocalLease<Thing> = pool.local.tryLease() else { return false }
      lease.discard()
      return true
    }
  }
  try await ledger.expectClosed(3, "is discarded")
  await pool.drain(within: patience)
}

private func connections(in runtime: Runtime) async throws {
  // The peer closes a connection at its first message.
  let listener = try await runtime.listen(on: SocketAddress("127.0.0.1", 0)) { connection in
    for try await _ in connection.messages { break }
  }
  for isAsync in [true, false] {
    let pool = try Pool(runtime, size: 1, overflow: 0) {
      let opened: AsyncConnection = try await runtime.connect(to: listener.address)
      return Wire(connection: opened, watched: isAsync ? opened : opened.connection)
    } close: { wire in
      await wire.connection.close()
    }
    let wire: Wire = try await pool.withLease(waitMax: patience) { $0 }
    check(try await pool.statistics.closed == 0, "an open connection stays")
    try await wire.connection.write("bye")
    try await eventually("a closed one leaves") { try await pool.statistics.closed == 1 }
    await pool.drain(within: patience)
  }
}

func pools(in runtime: Runtime) async throws {
  try await evictions(in: runtime)
  try await connections(in: runtime)
}

func cutOffLease() async throws {
  let runtime: Runtime = try makeRuntime()
  let pool = try Pool(runtime, size: 1, overflow: 0) {
    1
  } close: { _ in
  }
  let lease: Lease<Int> = try await pool.lease(waitMax: patience)
  await runtime.shutdown(within: .milliseconds(100))
  guard let report: ShutdownReport = runtime.shutdownReport else {
    return check(false, "a report after the end")
  }
  check(!report.isClean && report.leases == 1 && report.description.contains("1 lease"), "a lease")
  let others: [Int] = [
    report.connections, report.tasks, report.messages, report.supervisors, report.nodes,
  ]
  check(others == [0, 0, 0, 0, 0], "and nothing else: \(report)")
  try? lease.end()
}
