internal import AloftEngine
internal import AloftSystem
import Synchronization

/// Opens, closes and checks resources for a pool's home, in tasks on the home's loop.
final class PoolOpener<Resource: Sendable>: ResourceHandler<Resource>, @unchecked Sendable {
  // @unchecked: `attempts` is the home's; all else is immutable.

  /// How a resource is opened, closed and checked.
  struct Actions: Sendable {
    var open: @Sendable (Int) async throws -> Resource
    var close: @Sendable (Resource) async -> Void
    var check: (@Sendable (Resource) async -> Bool)?

    /// Opens a resource. Also returns what can report its state: itself, or its one connection.
    func openAndFindWatched(_ upstream: Int) async throws -> (Resource, (any PoolResource)?) {
      let connections = OpenedConnections()
      let resource: Resource = try await OpenedConnections.$current.withValue(connections) {
        try await open(upstream)
      }
      if let watched = resource as? any PoolResource { return (resource, watched) }
      return (resource, await connections.takeOnly())
    }
  }

  private let actions: Actions
  private let habits: UpstreamHabits = .init()
  /// What the last attempt to open a resource has failed with.
  let lastError = Locked<(any Error)?>(nil)
  /// The last one of each slot.
  private var attempts: [Int: PoolAttempt] = [:]

  init(_ actions: Actions) { self.actions = actions }

  override var hasCheck: Bool { actions.check != nil }

  override func reclaimed() { pool?.awaitStaleLease() }

  override func drained() {
    super.drained()
    attempts = [:]
  }

  override func abandon(_ slot: Int) -> Bool {
    guard let attempt = attempts[slot], attempt.end() else { return false }
    attempt.task?.cancel()
    if attempt.opens { lastError.value = PoolAttempt.TooSlow() }
    return true
  }

  /// Has a task make an attempt.
  private func start(
    _ slot: Int, of pool: PoolStore<Resource>, opens: Bool = false,
    _ body: @escaping @Sendable (PoolAttempt) async -> Void
  ) {
    let attempt = PoolAttempt(opens: opens)
    attempts[slot] = attempt
    attempt.task = Task(executorPreference: pool.home.loop) { await body(attempt) }
  }

  override func open(_ slot: Int, upstream: Int, of pool: PoolStore<Resource>) {
    start(slot, of: pool, opens: true) { [actions, habits, lastError] attempt in
      do {
        let (resource, watched) = try await actions.openAndFindWatched(upstream)
        // The attempt was abandoned, and the slot may be in use again.
        guard attempt.end() else { return await actions.close(resource) }
        unsafe pool.places[slot] = resource
        lastError.value = nil
        watched?.joinedPool(as: PoolMember(watch: pool.watch(slot), habits: habits))
        pool.home.opened(slot)
      } catch {
        guard attempt.end() else { return }
        lastError.value = error
        pool.home.openFailed(slot)
      }
    }
  }

  override func close(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {
    start(slot, of: pool) { [actions] attempt in
      await actions.close(resource)
      if attempt.end() { pool.home.closed(slot) }
    }
  }

  override func check(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {
    start(slot, of: pool) { [actions] attempt in
      let isSound = await actions.check?(resource) ?? true
      if attempt.end() { pool.home.checked(slot, isSound: isSound) }
    }
  }
}

/// To open, close or check one resource. Its outcome counts, unless the attempt was abandoned.
private final class PoolAttempt: @unchecked Sendable {
  // @unchecked: the flag is atomic, all else is the pool's home's.
  private let isOver = Atomic<Bool>(false)
  var task: Task<Void, Never>?
  let opens: Bool

  init(opens: Bool) { self.opens = opens }

  /// True for the first.
  func end() -> Bool { !isOver.exchange(true, ordering: .acquiringAndReleasing) }

  struct TooSlow: Error, CustomStringConvertible {
    var description: String { "it took longer than PoolOptions.openMax, or the pool ended first" }
  }
}
