internal import AloftAtomics
internal import AloftEngine
internal import AloftSystem

/// The resources of one pool that blocking work may still be using although their borrowers have
/// stopped waiting for it. The pool neither lends, checks nor closes those. Any thread.
///
/// A job doesn't say which resources it uses, but they were lent when it was submitted. It becomes
/// a *user* of such a lease when it is abandoned, or when the pool takes the lease back. Unless
/// the pool awaits all jobs, a lease that ends is cleared of those that aren't known as its own.
final class BusyResources: Sendable {
  /// The resource of a check, which has no lease of its own.
  struct Checked: Sendable {
    let pool: BusyResources
    let lease: LeaseHandle
  }

  /// Of the check that the calling task works for.
  @TaskLocal static var checked: Checked?

  private struct State {
    /// Nil before the pool's start and after its end.
    var home: PoolCoordinator?
    /// Each job that hasn't ended, with the leases that were out at its submission.
    var jobs: [ObjectIdentifier: (job: PendingJob, leases: [LeaseHandle])] = [:]
    var users: [LeaseHandle: [PendingJob]] = [:]

    mutating func add(_ job: PendingJob, to lease: LeaseHandle) {
      if users[lease]?.contains(where: { $0 === job }) == true { return }
      users[lease, default: []].append(job)
      home?.setBusy(lease.slot, true)
    }

    mutating func remove(from lease: LeaseHandle, where isOver: (PendingJob) -> Bool) {
      guard let left: [PendingJob] = users[lease]?.filter({ !isOver($0) }) else { return }
      users[lease] = left.isEmpty ? nil : left
      home?.setBusy(lease.slot, users.keys.contains { $0.slot == lease.slot })
    }
  }

  private static let pools: Locked<[BusyResources]> = .init([])
  private let state: Locked<State> = .init(State())
  /// The program has said that blocking work uses these resources.
  private let awaitsAll: Bool

  init(awaitsAll: Bool) { self.awaitsAll = awaitsAll }

  /// Those of the pools of a loop's runtime. One runtime's jobs must not hold up another's leases.
  static func all(beside loop: EventLoop) -> [BusyResources] {
    pools.value.filter { $0.state.withLock { $0.home?.sharesRuntime(with: loop.core) == true } }
  }

  func attach(_ home: PoolCoordinator) {
    state.withLock { $0.home = home }
    Self.pools.withLock { $0.append(self) }
  }

  func detach() {
    Self.pools.withLock { $0.removeAll { $0 === self } }
    state.value = State()
  }

  // MARK: From jobs

  /// Returns false if the job can use none of the resources. Linear in the pool's slots.
  func add(_ job: PendingJob) -> Bool {
    let checked: LeaseHandle? = Self.checked.flatMap { $0.pool === self ? $0.lease : nil }
    return state.withLock { state in
      var leases: [LeaseHandle] = state.home?.lentLeases ?? []
      if let checked {
        leases.append(checked)
        state.add(job, to: checked)
      }
      if !leases.isEmpty { state.jobs[ObjectIdentifier(job)] = (job, leases) }
      return !leases.isEmpty
    }
  }

  func abandoned(_ job: PendingJob) {
    state.withLock { state in
      for lease in state.jobs[ObjectIdentifier(job)]?.leases ?? []
      where state.home?.isLent(lease) == true {
        state.add(job, to: lease)
      }
    }
  }

  func ended(_ job: PendingJob) {
    state.withLock { state in
      for lease in state.jobs.removeValue(forKey: ObjectIdentifier(job))?.leases ?? [] {
        state.remove(from: lease) { $0 === job }
      }
    }
  }

  // MARK: From the pool

  /// For a lease that the caller ends: whether its resource may be in use.
  func isInUse(afterEndOf lease: LeaseHandle) -> Bool {
    state.withLock { state in
      if !awaitsAll { state.remove(from: lease) { !$0.isCallers } }
      return state.users[lease] != nil
    }
  }

  /// The pool has taken a lease back, from a holder who may be waiting for any of the jobs.
  func revoked(_ lease: LeaseHandle) {
    state.withLock { state in
      guard awaitsAll else { return state.remove(from: lease) { _ in true } }
      for (job, leases) in state.jobs.values where leases.contains(lease) {
        state.add(job, to: lease)
      }
    }
  }

  /// The jobs that may be using a resource whose last lease was this one.
  func users(of lease: LeaseHandle) -> [PendingJob] { state.withLock { $0.users[lease] ?? [] } }

  /// The same for a resource that leaves the pool, so that its slot's next one begins without any.
  func takeUsers(of lease: LeaseHandle) -> [PendingJob] {
    state.withLock { state in
      defer { state.remove(from: lease) { _ in true } }
      return state.users[lease] ?? []
    }
  }
}
