import Aloft
import RuntimeSupport
import Synchronization
import TestSupport
import Testing

/// Seeded programs of calls to an async worker. Callers are cancelled, and handlers interrupted, at
/// each of their suspensions, while the worker is restarted, stopped and started. No answer may
/// reach another call, no call may hang, and all room, handlers and replies must come back.
@Suite(.timeLimit(.minutes(2))) struct CallStorms {
  /// What happens to a request. Each is a byte of it, after its number.
  enum Fault: UInt8, CaseIterable {
    case none, cancelCaller, throwError, failWorker, restart, stopAndStart, silence
  }

  private static let suspensions: Int = 4
  private static let capacity: Int = 3

  final class World: Sendable {
    let callers = Guarded<[UInt8: Task<[UInt8], any Error>]>([:])
    let handlers = Atomic<Int>(0)
    let supervisor = Guarded<Supervisor?>(nil)
    let struck = Guarded<Set<UInt8>>([])
    let registry: Registry

    init(_ registry: Registry) { self.registry = registry }
  }

  final class Handler: AsyncWorkerHandler {
    private let world: World
    private var isBusy: Bool = false

    init(_ world: World) {
      self.world = world
      world.handlers.add(1, ordering: .relaxed)
    }

    deinit { world.handlers.subtract(1, ordering: .relaxed) }

    func started(_ worker: Worker) async throws {
      await Task.yield()
      // A mailbox that is being drained takes no name.
      if let mailbox = worker.mailbox { _ = try? world.registry.takeOver("storm", mailbox) }
    }

    func received(_ worker: Worker, _ message: consuming Message) async throws {
      #expect(!isBusy)
      isBusy = true
      defer { isBusy = false }
      let bytes: [UInt8] = message.byteArray
      let fault: Fault = try #require(Fault(rawValue: bytes[1]))
      for suspension in 0..<CallStorms.suspensions {
        if suspension == bytes[2], world.struck.with({ $0.insert(bytes[0]).inserted }) {
          if fault == .silence { return }
          try strike(fault, bytes[0], worker)
        }
        await Task.yield()
        // Half of the requests ignore their cancellation.
        if bytes[0] % 2 == 0 { try Task.checkCancellation() }
      }
      message.reply(bytes)
    }

    private func strike(_ fault: Fault, _ number: UInt8, _ worker: Worker) throws {
      let supervisor: Supervisor? = world.supervisor.now
      switch fault {
      case .none, .silence: break
      case .cancelCaller: world.callers.now[number]?.cancel()
      case .throwError: throw Told(word: "fault")
      case .failWorker: worker.fail(Told(word: "fault"))
      case .restart: Task { try? await supervisor?.restart("storm") }
      case .stopAndStart: Task { try? await supervisor?.stop("storm") }
      }
    }
  }

  @Test(arguments: 0..<UInt64(testSize(12, short: 4, long: 400)))
  func storm(seed: UInt64) async throws {
    var random = SeededRandom(seed: seed)
    let runtime = try Runtime(.init(eventLoops: 2))
    let world = World(runtime.registry)
    var options = WorkerOptions()
    options.mailbox.capacity = Self.capacity
    options.redeliveriesMax = random.below(3)
    var policy = SupervisorOptions(intensity: .init(minimum: 10_000, fraction: 1))
    policy.backoff = .init(base: .milliseconds(1), most: .milliseconds(1))
    let supervisor: Supervisor = try await runtime.supervise(policy, on: runtime.eventLoops[0])
    world.supervisor.with { $0 = supervisor }
    let worker: Worker = try await supervisor.addWorker(
      "storm", stopWithin: seed % 2 == 0 ? .zero : ample, on: runtime.eventLoops[random.below(2)],
      options: options
    ) { Handler(world) }
    let starter = Task {
      while true {
        try await supervisor.start("storm")
        try await Task.sleep(for: .milliseconds(1))
      }
    }
    // Each fault at each suspension, twice.
    let plans: [[UInt8]] = (Fault.allCases + Fault.allCases).flatMap { fault in
      (0..<Self.suspensions).map { [fault.rawValue, UInt8($0)] }
    }
    let requests: [[UInt8]] = plans.shuffled(using: &random).enumerated().map { [UInt8($0)] + $1 }
    for request in requests { await launch(request, world, runtime, &random) }
    if seed % 4 == 3 { await runtime.shutdown(within: .milliseconds(random.below(3))) }
    for request in requests { try await check(request, world) }
    if seed % 4 != 3 { try await checkRoom(worker, world) }
    starter.cancel()
    await runtime.shutdown(within: .seconds(30))
    try await until("the handlers' release") { world.handlers.load(ordering: .relaxed) == 0 }
    world.supervisor.with { $0 = nil }
  }

  /// Some callers are cancelled before their call, and while it waits for its name or for room.
  private func launch(
    _ request: [UInt8], _ world: World, _ runtime: Runtime, _ random: inout SeededRandom
  ) async {
    let loop: EventLoop? = (runtime.eventLoops + [nil])[random.below(3)]
    let caller = Task(executorPreference: loop?.executor) {
      try await world.registry.call(request, to: "storm", within: ample)
    }
    world.callers.with { $0[request[0]] = caller }
    for _ in 0..<random.below(8) { await Task.yield() }
    if random.below(5) == 0 {
      world.callers.now[UInt8(random.below(Int(request[0]) + 1))]?.cancel()
    }
  }

  private func check(_ request: [UInt8], _ world: World) async throws {
    let caller: Task<[UInt8], any Error> = try #require(world.callers.now[request[0]])
    switch await caller.result {
    case .success(let reply): #expect(reply == request)
    case .failure(is CancellationError): #expect(caller.isCancelled)
    case .failure(let error):
      let code: AloftError.Code? = (error as? AloftError)?.code
      #expect(code == .noReply || code == .closed, "\(error)")
    }
  }

  /// The worker serves again, and its mailbox has all its room.
  private func checkRoom(_ worker: Worker, _ world: World) async throws {
    let plain: [UInt8] = [255, Fault.none.rawValue, 0]
    try await until("a reply") {
      (try? await world.registry.call(plain, to: "storm", within: ample)) == plain
    }
    try await until("all room") {
      try await worker.eventLoop.run {
        (0...Self.capacity).count { _ in worker.send(plain) == .accepted } == Self.capacity
      }
    }
  }
}
