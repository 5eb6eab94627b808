import Synchronization

/// The callbacks for which a loop has had no time yet, oldest first.
///
/// Code that makes any number of callbacks, or that a callback can re-enter, uses `callEach`, or a
/// `CallBudget` with `postpone`. docs/internals/LOOP.md lists these places.
package struct WorkList {
  /// Does a bounded piece of work, and returns whether that was the last one.
  fileprivate typealias Step = () -> Bool

  struct Storage {
    /// A queue of two stacks: the oldest step is the last of `front`.
    fileprivate var front: [Step] = []
    fileprivate var back: [Step] = []
    fileprivate var count: Int = 0
    /// The number of nested calls of `callEach`, each of which takes some stack frames.
    fileprivate var depth: Int = 0
    /// The budget of all immediate calls in the iteration with the number `turn`.
    fileprivate var budget: CallBudget = .init()
    fileprivate var turn: UInt64 = 0
  }

  private static var depthMax: Int { 16 }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.workListStorage }
    nonmutating _modify { yield &loop.workListStorage }
  }

  var count: Int { storage.count }

  /// Calls `body` for each item, in order and behind all that is on the list. The calls are made at
  /// once as far as time and stack allow, and otherwise later, but always before the loop ends.
  package func callEach<Item>(_ items: [Item], _ body: @escaping (EventLoop, Item) -> Void) {
    for index in items.indices {
      guard storage.count == 0, storage.depth < Self.depthMax, hasTimeForCall()
      else { return postponeEach(items[index...], body) }
      storage.depth += 1
      body(loop, items[index])
      storage.depth -= 1
      countCall()
    }
  }

  /// Whether this iteration has time for another immediate call, which `countCall` then counts.
  func hasTimeForCall() -> Bool {
    let turn: UInt64 = loop.statistics.turns.load(ordering: .relaxed)
    if exchange(&storage.turn, with: turn) != turn { storage.budget = CallBudget() }
    return !storage.budget.isSpent || !loop.isRunning
  }

  func countCall() { storage.budget.count(on: loop) }

  func postpone(_ body: @escaping () -> Void) {
    append {
      body()
      return true
    }
  }

  func postponeEach<Item>(_ items: ArraySlice<Item>, _ body: @escaping (EventLoop, Item) -> Void) {
    var rest: ArraySlice<Item> = items
    append {
      if let item: Item = rest.popFirst() { body(loop, item) }
      return rest.isEmpty
    }
  }

  private func append(_ step: @escaping Step) {
    storage.back.append(step)
    storage.count += 1
    stayAwake()
  }

  /// The list is served after an iteration's jobs. An empty job keeps the loop and its host from
  /// sleeping, so iterations without jobs needn't check the list.
  private func stayAwake() {
    if !loop.scheduler.hasJobs { loop.executeUnrefused {} }
  }

  /// Serves the list for one time slice, or completely if the loop is stopping.
  @inline(never)
  func run() {
    assert(storage.depth == 0, "the work list is served from within a call")
    let start: UInt64 = loop.driver.now()
    let deadline: UInt64 = start &+ loop.scheduler.sliceLength(at: start)
    // A step stays on the list while it runs, so the work that it causes is appended.
    while let step: Step = first() {
      // Releasing a step may use the list, so that happens after its removal.
      withExtendedLifetime(step) {
        guard step() else { return }
        _ = storage.front.removeLast()
        storage.count -= 1
      }
      if loop.isRunning, storage.count > 0, loop.driver.now() >= deadline { return stayAwake() }
    }
  }

  private func first() -> Step? {
    if storage.front.isEmpty { storage.front = exchange(&storage.back, with: []).reversed() }
    return storage.front.last
  }
}
