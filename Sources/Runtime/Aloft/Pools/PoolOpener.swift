internal import AloftAtomics
internal import AloftEngine
internal import AloftSystem
import Synchronization

/// Opens, closes and checks resources for a pool's home, in tasks on the home's loop.
final class PoolOpener<Resource: Sendable>: ResourceHandler<Resource>, @unchecked Sendable {
  // @unchecked: the variables are the home's; all else is immutable or atomic.

  /// How a resource is opened, closed, checked and reset.
  struct Actions: Sendable {
    var open: @Sendable (Int) async throws -> Resource
    var close: @Sendable (Resource) async -> Void
    var check: (@Sendable (Resource) async -> Bool)?
    var reset: (@Sendable (Resource) async -> Bool)?

    /// Opens a resource. Also returns what can report its state: itself, or its one connection.
    func openAndFindWatched(
      _ upstream: Int, _ placement: ConnectionPlacement
    ) async throws -> (Resource, (any PoolResource)?) {
      let connections = OpenedConnections(placement)
      let resource: Resource = try await OpenedConnections.$current.withValue(connections) {
        try await open(upstream)
      }
      if let watched = resource as? any PoolResource { return (resource, watched) }
      return (resource, await connections.takeOnly())
    }
  }

  private let actions: Actions
  /// What the last attempt to open a resource has failed with.
  let lastError = Locked<(any Error)?>(nil)
  /// The last one of each slot.
  private var attempts: [Int: PoolAttempt] = [:]
  private var retriesBegun: Int = 0
  private let retriesEnded: Atomic<Int> = .init(0)

  init(_ actions: Actions) { self.actions = actions }

  override var hasCheck: Bool { actions.check != nil }
  override var hasReset: Bool { actions.reset != nil }
  /// A connection may be closed under anybody, and that is what ends their waits.
  override var awaitsJobs: Bool {
    Resource.self != AsyncConnection.self && Resource.self != Connection.self
  }
  override var awaitsHolders: Bool { true }

  override func reclaimed(_ slot: Int) { pool?.awaitStaleLease() }

  override func drained() {
    super.drained()
    attempts = [:]
  }

  override func abandonAttempt(_ slot: Int) -> Bool {
    guard let attempt = attempts[slot], attempt.abandon() else { return false }
    if attempt.opens { lastError.value = PoolAttempt.TooSlow() }
    return true
  }

  /// Has a task make an attempt.
  private func start(
    _ slot: Int, of pool: PoolStore<Resource>, opens: Bool = false,
    _ body: @escaping @Sendable (PoolAttempt.Try) async -> Void
  ) {
    let attempt = PoolAttempt(opens: opens)
    attempts[slot] = attempt
    attempt.first.start(on: pool.home.loop, body)
  }

  override func open(_ slot: Int, upstream: Int, of pool: PoolStore<Resource>) {
    let loop: Int? = pool.home.takeBorrowersLoop(for: slot)
    start(slot, of: pool, opens: true) { await self.open($0, slot, upstream, of: pool, for: loop) }
  }

  override func retry(_ slot: Int, upstream: Int, rank: UInt8, isRequired: Bool) {
    guard isRequired, let pool,
      retriesBegun - retriesEnded.load(ordering: .relaxed) < Self.attemptsMax,
      let retry = attempts[slot]?.retry(number: retriesBegun + 1, rank: rank)
    else { return }
    retriesBegun += 1
    retry.start(on: pool.home.loop) {
      // On the next loop in turn, because the first attempt's loop may be what hangs.
      await self.open($0, slot, upstream, of: pool, for: nil)
      self.retriesEnded.add(1, ordering: .relaxed)
    }
  }

  private func open(
    _ attempt: PoolAttempt.Try, _ slot: Int, _ upstream: Int, of pool: PoolStore<Resource>,
    for borrower: Int?
  ) async {
    let placement = ConnectionPlacement(for: borrower, among: pool.home.loops)
    do {
      let (resource, watched) = try await actions.openAndFindWatched(upstream, placement)
      var placed: ConnectionPlacement.Outcome = placement.end()
      // It isn't known to live on a connection that `open` has made.
      if watched == nil { placed = .init() }
      // The attempt was abandoned, and the slot may be in use again.
      guard attempt.end() else { return await actions.close(resource) }
      unsafe pool.places[slot] = resource
      pool.setAffinity(of: slot, to: placed.position, isPoolsChoice: placed.isPoolsChoice)
      lastError.value = nil
      watched?.joinedPool(as: PoolMember(watch: pool.watch(slot)))
      pool.home.opened(slot)
    } catch {
      _ = placement.end()
      guard attempt.fail() else { return }
      lastError.value = error
      pool.home.openFailed(slot)
    }
  }

  override func close(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {
    start(slot, of: pool) { [actions] attempt in
      await actions.close(resource)
      if attempt.end() { pool.home.closed(slot) }
    }
  }

  override func closeLate(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {
    // It has no slot any more, by which a shutdown could see it.
    let hold: ShutdownHold? = pool.home.loop.runtimeHolds.flatMap { try? ShutdownHold(of: $0) }
    Task.detached(executorPreference: pool.home.loop) {
      await self.actions.close(resource)
      hold?.release()
    }
  }

  override func check(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {
    judge(resource, in: slot, of: pool, by: actions.check)
  }

  override func reset(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {
    judge(resource, in: slot, of: pool, by: actions.reset)
  }

  private func judge(
    _ resource: Resource, in slot: Int, of pool: PoolStore<Resource>,
    by action: (@Sendable (Resource) async -> Bool)?
  ) {
    let letGo: @Sendable () -> Void = checkEnd(in: slot)
    start(slot, of: pool) { attempt in
      let isSound: Bool = attempt.isAwaited ? await action?(resource) == true : false
      letGo()
      if attempt.end() { pool.home.checked(slot, isSound: isSound) }
    }
  }
}
