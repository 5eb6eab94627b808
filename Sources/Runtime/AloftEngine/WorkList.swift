import Synchronization

/// The calls of the program that a loop owes and has had no time for, oldest first.
///
/// Whatever calls the program for each of any number of things, or may cause the same call again,
/// does so by `EventLoop.callEach`, or with a `CallBudget` and `EventLoop.postpone`.
/// docs/internals/LOOP.md lists these places.
struct WorkList {
  /// Does a bounded piece of work, and returns whether that was the last one.
  typealias Step = () -> Bool

  /// Calls of `callEach` within each other, each of which takes some frames of the stack.
  fileprivate static var depthMax: Int { 16 }

  /// A queue of two stacks: the oldest is the last of `front`, the newest the last of `back`.
  private var front: [Step] = []
  private var back: [Step] = []
  private(set) var count: Int = 0
  fileprivate var depth: Int = 0
  /// For all calls that are made at once in the turn of this number.
  fileprivate var budget = CallBudget()
  fileprivate var turn: UInt64 = 0

  fileprivate mutating func append(_ step: @escaping Step) {
    back.append(step)
    count += 1
  }

  fileprivate mutating func first() -> Step? {
    if front.isEmpty {
      front = back.reversed()
      back = []
    }
    return front.last
  }

  fileprivate mutating func removeFirst() {
    _ = front.removeLast()
    count -= 1
  }
}

extension EventLoop {
  /// On the loop: calls `body` for each item, in order and after all that is on the work list. That
  /// is at once as far as the turn's time and the stack allow, and else in later turns; in any case
  /// before the loop ends.
  package func callEach<Item>(_ items: [Item], _ body: @escaping (EventLoop, Item) -> Void) {
    for index in items.indices {
      guard unsafe hot.pointee.work.count == 0, unsafe hot.pointee.work.depth < WorkList.depthMax,
        hasTimeForCall()
      else { return postponeEach(items[index...], body) }
      unsafe hot.pointee.work.depth += 1
      body(self, items[index])
      unsafe hot.pointee.work.depth -= 1
      countCall()
    }
  }

  /// Whether this turn has time for another call at once, which is then counted by `countCall`.
  func hasTimeForCall() -> Bool {
    let turn: UInt64 = statistics.turns.load(ordering: .relaxed)
    if unsafe hot.pointee.work.turn != turn {
      unsafe hot.pointee.work.turn = turn
      unsafe hot.pointee.work.budget = CallBudget()
    }
    return unsafe !hot.pointee.work.budget.isSpent || !isRunning
  }

  func countCall() { unsafe hot.pointee.work.budget.count(on: self) }

  /// Puts a call of `body` on the work list.
  func postpone(_ body: @escaping () -> Void) {
    addWork {
      body()
      return true
    }
  }

  /// Puts a call for each item on the work list.
  func postponeEach<Item>(_ items: ArraySlice<Item>, _ body: @escaping (EventLoop, Item) -> Void) {
    var rest: ArraySlice<Item> = items
    addWork { [self] in
      if let item: Item = rest.popFirst() { body(self, item) }
      return rest.isEmpty
    }
  }

  private func addWork(_ step: @escaping WorkList.Step) {
    unsafe hot.pointee.work.append(step)
    stayAwakeForWork()
  }

  /// The list is served after a turn's jobs. An empty job keeps the loop and its host from
  /// sleeping, so that turns without jobs need not look at the list.
  private func stayAwakeForWork() {
    if !hasOwnJobs { executeUnrefused {} }
  }

  /// Serves the list for a turn's share of time; all of it, if the loop is ending.
  @inline(never)
  func runWork() {
    assert(unsafe hot.pointee.work.depth == 0, "the work list is served from within a call")
    let start: UInt64 = driver.now()
    let deadline: UInt64 = start &+ timeShare(at: start)
    // A step stays on the list while it runs, so what it causes is appended, and doesn't recurse.
    while let step: WorkList.Step = unsafe hot.pointee.work.first() {
      // What the step holds may use the list when it is released.
      withExtendedLifetime(step) { if step() { unsafe hot.pointee.work.removeFirst() } }
      if isRunning, unsafe hot.pointee.work.count > 0, driver.now() >= deadline {
        return stayAwakeForWork()
      }
    }
  }
}
