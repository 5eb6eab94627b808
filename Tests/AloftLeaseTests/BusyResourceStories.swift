import Aloft
import RuntimeSupport
import TestSupport
import Testing

/// Blocking work that outlasts its borrower's wait: the pool never lends its resource again, and
/// closes it only when the work has ended.
@Suite(.timeLimit(.minutes(3))) struct BusyResourceStories {
  /// Stands for a blocking library, whose handles are numbers and whose calls wait for `release`.
  final class Library: Sendable {
    struct State {
      var opened: Int = 0
      var inUse: Set<Int> = []
      var closed: Set<Int> = []
      var misuses: [String] = []
      var isReleased: Bool = false
    }

    let state: Guarded<State> = .init(State())

    func release() { state.with { $0.isReleased = true } }

    func work(_ handles: Int...) {
      state.with { $0.inUse.formUnion(handles) }
      _ = eventually { state.now.isReleased }
      state.with { $0.inUse.subtract(handles) }
    }

    func touch(_ handle: Int, _ verb: String) {
      state.with { if $0.inUse.contains(handle) { $0.misuses.append("\(verb) \(handle)") } }
    }

    func awaitWork() async throws { try await until("work runs") { !state.now.inUse.isEmpty } }

    /// Its calls have no time limit, so it never replaces a busy resource.
    func pool(
      in runtime: Runtime, hasCheck: Bool = false, _ change: (inout PoolOptions) -> Void = { _ in }
    ) throws -> Pool<Int> {
      var options = PoolOptions(size: 1)
      (options.checkMax, options.waitMax, options.openRetry) = (nil, nil, nil)
      options.idleCheckMax = nil
      change(&options)
      let check: @Sendable (Int) async -> Bool = { [self] in
        touch($0, "checks or resets")
        return true
      }
      return try Pool(
        runtime, options,
        open: { [state] in
          state.with {
            $0.opened += 1
            return $0.opened
          }
        },
        close: { [self] handle in
          touch(handle, "closes")
          state.with { _ = $0.closed.insert(handle) }
        }, check: hasCheck ? check : nil, reset: hasCheck ? check : nil)
    }

    /// Returns the handle that the next borrower gets, which has to wait for the work's end.
    func borrowBehindWork(_ pool: Pool<Int>) async throws -> Int {
      let served = Guarded(false)
      async let next: Int = pool.withLease { handle in
        touch(handle, "lends")
        served.with { $0 = true }
        return handle
      }
      try await until("it waits") { try await pool.statistics.waiting == 1 || served.now }
      for _ in 0..<5 { _ = try await pool.statistics }
      #expect(!served.now)
      release()
      return try await next
    }

    static func with(_ body: (Library, Runtime) async throws -> Void) async throws {
      let library = Library()
      try await Runtime.with(.init(eventLoops: 2), drain: .zero) { runtime in
        defer { library.release() }
        try await body(library, runtime)
      }
      #expect(library.state.now.misuses == [])
    }
  }

  enum Exit: CaseIterable {
    case returned, thrown, ended, dropped, discarded, local, cancelled
    case taskGroup, asyncLet, unstructured, unstructuredReturned, cancelledUnstructured, callback
  }

  /// Begins work, and gives it up once it runs. The time limit may pass before a thread is there.
  private static func overrun(_ library: Library, _ handle: Int, on loop: EventLoop) async throws {
    while true {
      do {
        return try await loop.runBlocking(within: .milliseconds(10)) { library.work(handle) }
      } catch let error as AloftError where "\(error)".contains("still running") {
        return try await library.awaitWork()
      } catch let error as AloftError where error.code == .timedOut {}
    }
  }

  private static func leave(by exit: Exit, _ pool: Pool<Int>, _ library: Library, _ loop: EventLoop)
    async throws
  {
    switch exit {
    case .ended, .dropped, .discarded:
      let lease: Lease<Int> = try await pool.lease()
      try await overrun(library, lease.resource, on: loop)
      if exit == .ended { try lease.end() } else if exit == .discarded { try lease.discard() }
    case .local:
      try await pool.withLease { _ in }
      try await until("it is idle") {
        guard let lease = pool.local.tryLease() else { return false }
        try await overrun(library, lease.resource, on: loop)
        lease.end()
        return true
      }
    default: try await pool.withLease { try await leaveBody(by: exit, $0, library, loop) }
    }
  }

  private static func leaveBody(by exit: Exit, _ handle: Int, _ library: Library, _ loop: EventLoop)
    async throws
  {
    let job: @Sendable () async throws -> Void = {
      try await loop.runBlocking(within: ample) { library.work(handle) }
    }
    switch exit {
    case .cancelled: try await job()
    case .taskGroup:
      try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask { try await job() }
        try await library.awaitWork()
        group.cancelAll()
      }
    case .asyncLet:
      async let _: Void = withThrowingDiscardingTaskGroup { $0.addTask { try await job() } }
      try await library.awaitWork()
    case .cancelledUnstructured:
      let task: Task<Void, any Error> = Task { try await job() }
      try await library.awaitWork()
      task.cancel()
    case .unstructured, .unstructuredReturned:
      try await Task { try await overrun(library, handle, on: loop) }.value
      if exit == .unstructured { throw Told(word: "gave up") }
    case .callback:
      let work: BlockingWork = try loop.runBlocking(
        within: ample, { library.work(handle) }, completion: { _ in })
      try await library.awaitWork()
      work.cancel()
    default:
      try await overrun(library, handle, on: loop)
      if exit == .thrown { throw Told(word: "gave up") }
    }
  }

  @Test("However its lease ends, work keeps its resource", arguments: [false, true])
  func kept(hasCheck: Bool) async throws {
    for exit in Exit.allCases {
      try await Library.with { library, runtime in
        let pool: Pool<Int> = try library.pool(in: runtime, hasCheck: hasCheck)
        let loop: EventLoop = runtime.eventLoops[hasCheck ? 0 : 1]
        let borrower: Task<Void, any Error> = Task(executorPreference: loop.executor) {
          try await Self.leave(by: exit, pool, library, loop)
        }
        try await library.awaitWork()
        if exit == .cancelled { borrower.cancel() }
        _ = await borrower.result
        #expect(try await library.borrowBehindWork(pool) == 2, "\(exit)")
        #expect(library.state.now.closed == [1], "\(exit)")
      }
    }
  }

  @Test("Nested leases of several pools all keep their resources")
  func nested() async throws {
    try await Library.with { library, runtime in
      let outer: Pool<Int> = try library.pool(in: runtime)
      let inner: Pool<Int> = try library.pool(in: runtime)
      try await outer.withLease { first in
        try await inner.withLease { _ in
          try await Self.overrun(library, first, on: runtime.eventLoops[0])
        }
      }
      if let lease = inner.tryLease() { Issue.record("lends \(lease.resource)") }
      #expect(try await library.borrowBehindWork(outer) == 3)
      #expect(try await inner.withLease { $0 } == 4)
    }
  }

  @Test("Work that began before a lease doesn't concern it")
  func earlier() async throws {
    try await Library.with { library, runtime in
      let pool: Pool<Int> = try library.pool(in: runtime)
      try await pool.withLease { _ in }
      let other: Task<Void, any Error> = Task.detached {
        try await runtime.eventLoops[0].runBlocking(within: ample) { library.work(0) }
      }
      try await library.awaitWork()
      try await pool.withLease { _ in
        other.cancel()
        _ = await other.result
      }
      #expect(try await pool.withLease { $0 } == 1)
      try await pool.lease().discard()
      #expect(try await pool.withLease { $0 } == 2)
      #expect(library.state.now.inUse == [0] && library.state.now.closed == [1])
    }
  }

  @Test("A reset follows the work that began during the lease")
  func reset() async throws {
    try await Library.with { library, runtime in
      let pool: Pool<Int> = try library.pool(in: runtime, hasCheck: true)
      let loop: EventLoop = runtime.eventLoops[1]
      try? await pool.withLease { handle in
        Task { try await loop.runBlocking(startingWithin: ample) { library.work(handle) } }
        try await library.awaitWork()
        throw Told(word: "gave up")
      }
      #expect(try await library.borrowBehindWork(pool) == 1)
    }
  }

  @Test("A callback's work keeps its resource, wherever the lease ends", arguments: [false, true])
  func ofCallback(endsInCompletion: Bool) async throws {
    try await Library.with { library, runtime in
      let pool: Pool<Int> = try library.pool(in: runtime)
      let loop: EventLoop = runtime.eventLoops[0]
      let held = HeldLease(try await pool.lease())
      let hasEnded = Guarded(false)
      try loop.execute {
        held.work = try? loop.runBlocking(within: ample) {
          library.work(1)
        } completion: { _ in
          if endsInCompletion { try? held.lease.take()?.end() }
        }
      }
      try await library.awaitWork()
      try loop.execute {
        held.work?.cancel()
        try? held.lease.take()?.end()
        hasEnded.with { $0 = true }
      }
      try await until("the lease has ended") { hasEnded.now }
      #expect(try await library.borrowBehindWork(pool) == 2)
    }
  }

  private final class HeldLease: @unchecked Sendable {
    // @unchecked: used on one loop.
    var lease: Lease<Int>?
    var work: BlockingWork?

    init(_ lease: consuming Lease<Int>) { self.lease = consume lease }
  }

  enum Revocation: CaseIterable { case leaseMax, borrower, drain }

  @Test("A lease that is taken back is closed after its work", arguments: Revocation.allCases)
  func revoked(by revocation: Revocation) async throws {
    try await Library.with { library, runtime in
      let pool: Pool<Int> = try library.pool(in: runtime) {
        if revocation == .leaseMax { $0.leaseMax = .milliseconds(200) }
      }
      let loop: EventLoop = runtime.eventLoops[0]
      let mailbox: Mailbox = try await loop.run {
        try loop.openMailbox(handler: LeaseBorrowerTests.Sink())
      }
      // On the pool's home, so that the lease can't be taken back before its job is submitted.
      let borrower: Task<Void, any Error> = Task(executorPreference: loop.executor) {
        let lease: Lease<Int> = try await pool.lease(for: .mailbox(mailbox))
        let handle: Int = lease.resource
        try await loop.runBlocking(startingWithin: ample) { library.work(handle) }
      }
      try await library.awaitWork()
      if revocation == .borrower { mailbox.close() }
      if revocation == .drain { await pool.drain(within: .zero) }
      try await until("it is taken back") { try await pool.statistics.reclaimed == 1 }
      for _ in 0..<5 { _ = try await pool.statistics }
      #expect(library.state.now.closed == [])
      library.release()
      try await borrower.value
      try await until("it is closed") { library.state.now.closed == [1] }
    }
  }

  @Test("Work that hangs loses its slot, and its resource is closed when it ends")
  func replaced() async throws {
    try await Library.with { library, runtime in
      let pool: Pool<Int> = try library.pool(in: runtime, hasCheck: true) {
        $0.checkMax = .milliseconds(20)
      }
      try await pool.withLease { try await Self.overrun(library, $0, on: runtime.eventLoops[0]) }
      #expect(try await pool.withLease { $0 } > 1)
      #expect(!library.state.now.closed.contains(1))
      library.release()
      try await until("it is closed") { library.state.now.closed.contains(1) }
    }
  }

  @Test("Work of a check keeps its resource, too")
  func ofCheck() async throws {
    try await Library.with { library, runtime in
      var options = PoolOptions(size: 1)
      (options.checkMax, options.waitMax, options.checkAfterIdle) = (nil, nil, nil)
      options.idleCheckMax = nil
      let hasChecked = Guarded(false)
      options.checksReturns = true
      let opened = PoolPatienceStories.Count()
      let pool: Pool<Int> = try Pool(runtime, options) {
        opened.up()
      } check: { handle in
        defer { hasChecked.with { $0 = true } }
        if handle == 1 { try? await Self.overrun(library, handle, on: runtime.eventLoops[1]) }
        return true
      }
      try await pool.lease().end()
      try await until("the check has returned") { hasChecked.now }
      #expect(try await library.borrowBehindWork(pool) == 2)
    }
  }

  @Test("A check that is overdue keeps its resource until it returns")
  func overdueCheck() async throws {
    try await Library.with { library, runtime in
      var options = PoolOptions(size: 1)
      (options.checkMax, options.waitMax, options.checksReturns) = (.milliseconds(200), nil, true)
      let (isChecking, isClosed) = (Guarded(false), Guarded(false))
      let pool: Pool<Int> = try Pool(runtime, options) {
        1
      } close: { _ in
        #expect(!isChecking.now)
        isClosed.with { $0 = true }
      } check: { _ in
        isChecking.with { $0 = true }
        _ = await Task { try await until("it may end") { library.state.now.isReleased } }.result
        isChecking.with { $0 = false }
        return true
      }
      try await pool.lease().end()
      try await until("the pool has given it up") { try await pool.statistics.closed == 1 }
      library.release()
      try await until("it is closed") { isClosed.now }
    }
  }

  @Test("The runtime's end closes no resource under its work", arguments: [false, true])
  func shutdown(isAwaited: Bool) async throws {
    try await Library.with { library, runtime in
      let pool: Pool<Int> = try library.pool(in: runtime)
      let loop: EventLoop = runtime.eventLoops[1]
      async let borrower: Void = pool.withLease { handle in
        let work: @Sendable () -> Void = { library.work(handle) }
        if isAwaited { return try await loop.runBlocking(startingWithin: ample, work) }
        await #expect(throws: AloftError.self) { try await loop.runBlocking(within: ample, work) }
      }
      try await library.awaitWork()
      await runtime.shutdown(within: .zero)
      if isAwaited { library.release() }
      try await borrower
      library.release()
      try await until("it is closed") { library.state.now.closed == [1] }
    }
  }

  @Test("The holder of a lease that was taken back keeps its resource, and so does its later work")
  func staleHolder() async throws {
    try await Library.with { library, runtime in
      let pool: Pool<Int> = try library.pool(in: runtime)
      let lease: Lease<Int> = try await pool.lease()
      await pool.drain(within: .zero)
      try await Self.overrun(library, lease.resource, on: runtime.eventLoops[1])
      _ = consume lease
      for _ in 0..<5 { _ = try await pool.statistics }
      #expect(library.state.now.closed == [])
      library.release()
      try await until("it is closed") { library.state.now.closed == [1] }
    }
  }

  @Test("With startingWithin, the limit and a cancellation end only the wait for a thread")
  func startingWithin() async throws {
    var options = Runtime.Options(eventLoops: 1)
    options.blockingThreadsMax = 1
    let library = Library()
    defer { library.release() }
    try await Runtime.with(options) { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      let running: Task<Int, any Error> = Task {
        try await loop.runBlocking(startingWithin: .milliseconds(1)) {
          library.work(1)
          return 42
        }
      }
      try await library.awaitWork()
      running.cancel()
      let never: @Sendable () -> Void = { library.state.with { $0.misuses.append("runs") } }
      let waiting: Task<Void, any Error> = Task {
        try await loop.runBlocking(startingWithin: ample, never)
      }
      let late: AloftError? = await #expect(throws: AloftError.self) {
        try await loop.runBlocking(startingWithin: .milliseconds(5), never)
      }
      #expect(late?.code == .timedOut)
      waiting.cancel()
      await #expect(throws: CancellationError.self) { try await waiting.value }
      library.release()
      #expect(try await running.value == 42)
      try await loop.runBlocking(startingWithin: ample) {}
      #expect(library.state.now.misuses == [])
    }
  }
}
