import AloftAtomics
import AloftSystem

/// Who may still be using a pool's resources, so that none is closed or reset under them. Any
/// thread.
///
/// A blocking job doesn't say which resources it uses, but none of them was idle when the job was
/// submitted. So it counts as a user of all others. Leases do nothing for this.
final class ResourceUsers: @unchecked Sendable {
  // @unchecked: the variables, and those of each `Use`, are touched under the lock.

  /// One lease of a resource, and the checks that follow it.
  final class Use: @unchecked Sendable {
    let users: ResourceUsers
    fileprivate let lease: LeaseHandle
    fileprivate var jobs: Set<ObjectIdentifier> = []
    fileprivate var isTakenBack: Bool = false
    /// The holder may let go before the home hears that the lease was taken back.
    fileprivate var isLetGo: Bool = false
    fileprivate var isChecking: Bool = false
    /// Callbacks that have bound the lease, and haven't returned yet.
    fileprivate var binders: Int = 0
    /// A reset waits for the jobs of one moment. A close names none, and waits for all users.
    fileprivate var wait: (jobs: Set<ObjectIdentifier>?, then: () -> Void)?

    fileprivate init(_ lease: LeaseHandle, of users: ResourceUsers) {
      self.lease = lease
      self.users = users
    }

    /// A borrower or a check has the resource, and may begin further jobs with it.
    fileprivate var isHeld: Bool { isTakenBack && !isLetGo || isChecking }
    fileprivate var isBusy: Bool { !jobs.isEmpty || binders > 0 }

    func endCheck() { users.change(self) { $0.isChecking = false } }
    func remove(_ job: PendingJob) { users.change(self) { $0.jobs.remove(ObjectIdentifier(job)) } }
  }

  enum Obstacle { case jobs, holder }

  private static let pools: Locked<IdentityList<ResourceUsers>> = .init(.init())

  /// Holders are sure to say when they let go. In C they needn't.
  private let awaitsHolders: Bool
  private let family: ObjectIdentifier?
  private let lock: Lock = .init()
  /// Nil before the pool's start and after its end.
  private var home: PoolCoordinator?
  /// The last use of each open resource, by slot.
  private var uses: [Int: Use] = [:]
  /// Those of resources that have left the pool, and wait to be closed.
  private var retired: [Use] = []

  init(on loop: EventLoop, awaitsHolders: Bool) {
    family = loop.family
    self.awaitsHolders = awaitsHolders
  }

  // MARK: From jobs

  /// Makes `job` a user in the pools of a loop's runtime. Linear in their open resources.
  /// - Parameter inherited: the uses of the job whose completion submits it.
  static func add(_ job: PendingJob, on loop: EventLoop, inherited: [Use]) -> [Use] {
    let related: [ResourceUsers] = pools.withLock {
      $0.elements.filter { $0.family == loop.family }
    }
    return related.flatMap { $0.add(job, inherited: inherited) }
  }

  private func add(_ job: PendingJob, inherited: [Use]) -> [Use] {
    lock.withLock {
      var found: [Use] = retired.filter { use in
        use.binders > 0 || use.isHeld && (awaitsHolders || inherited.contains { $0 === use })
      }
      found += Array(uses.keys).filter { !isIdle($0) }.compactMap(current)
      for use in found { use.jobs.insert(ObjectIdentifier(job)) }
      return found
    }
  }

  /// A job goes on without its caller, so no borrower can vouch for the resource any more.
  func evict(_ use: Use) {
    let slot: Int = use.lease.slot
    let pool = lock.withLock { current(slot) === use && !isIdle(slot) ? home : nil }
    pool?.evict { [self] _ in lock.withLock { uses[slot] === use } ? [slot] : [] }
  }

  // MARK: From the pool

  func attach(_ home: PoolCoordinator) {
    lock.withLock { self.home = home }
    Self.pools.withLock { $0.insert(self, for: self) }
  }

  func detach() {
    lock.withLock { home = nil }
    leaveIfOver()
  }

  func opened(_ slot: Int) {
    lock.withLock { uses[slot] = home.map { Use($0.lastLease(of: slot), of: self) } }
  }

  func tookBack(_ slot: Int) { lock.withLock { current(slot)?.isTakenBack = true } }
  func beginCheck(_ slot: Int) { lock.withLock { current(slot)?.isChecking = true } }
  func use(of slot: Int) -> Use? { lock.withLock { current(slot) } }

  /// The borrower may have ended already, and a callback goes on to submit its job all the same.
  func willBind(_ slot: Int) {
    guard !awaitsHolders, let loop = EventLoop.current, let use = use(of: slot) else { return }
    change(use) { $0.binders += 1 }
    loop.executeSurely { self.change(use) { $0.binders -= 1 } }
  }

  /// A lease was returned that had already ended.
  func letGo(_ lease: LeaseHandle) {
    for use in all(in: lease.slot) where use.lease == lease { change(use) { $0.isLetGo = true } }
  }

  /// Those of a slot's resource, and of its former ones that wait to be closed.
  func all(in slot: Int) -> [Use] {
    lock.withLock { retired.filter { $0.lease.slot == slot } + [current(slot)].compactMap { $0 } }
  }

  /// Returns what keeps a slot's resource from being closed or reset now. Only then is `then`
  /// called, on the thread that removes the last user. A resource that `leaves` gives up its slot.
  func wait(for slot: Int, leaves: Bool, then: @escaping () -> Void) -> Obstacle? {
    lock.withLock {
      guard let use: Use = current(slot) else { return nil }
      if leaves { uses[slot] = nil }
      let isHeld: Bool = leaves && awaitsHolders && use.isHeld
      use.wait = nil
      guard isHeld || use.isBusy else { return nil }
      use.wait = (leaves ? nil : use.jobs, then)
      if leaves { retired.append(use) }
      return isHeld ? .holder : .jobs
    }
  }

  private func isIdle(_ slot: Int) -> Bool { home?.table.core.observe(slot).isIdle ?? true }

  /// Under the lock. A use is made only when somebody asks for it.
  private func current(_ slot: Int) -> Use? {
    guard let use: Use = uses[slot], let lease: LeaseHandle = home?.lastLease(of: slot) else {
      return nil
    }
    if use.lease != lease { uses[slot] = Use(lease, of: self) }
    return uses[slot]
  }

  private func change(_ use: Use, _ body: (Use) -> Void) {
    let then: (() -> Void)? = lock.withLock {
      body(use)
      guard let wait = use.wait else { return nil }
      let isFree: Bool = !use.isBusy && !(awaitsHolders && use.isHeld)
      guard wait.jobs?.isDisjoint(with: use.jobs) ?? isFree else { return nil }
      retired.removeAll { $0 === use }
      return use.wait.take()?.then
    }
    guard let then else { return }
    leaveIfOver()
    then()
  }

  private func leaveIfOver() {
    guard lock.withLock({ home == nil && retired.isEmpty }) else { return }
    Self.pools.withLock { $0.remove(for: self) }
  }
}
