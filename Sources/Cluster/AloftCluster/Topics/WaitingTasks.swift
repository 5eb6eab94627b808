import AloftAtomics
package import AloftClientCore
import AloftEngine
package import AloftSession
import Synchronization

/// The tasks on one event loop, or on none, that wait for a topic's next events. An event wakes
/// their loop once, which reads it once for all tasks at the same position.
///
/// Each change of the feed begins a *round*. A task may wait only in the round in which it has
/// found the feed's end, so it misses no change. All methods may be called on any thread.
@safe
package final class WaitingTasks: Sendable {
  /// What a task takes from the feed at a time.
  package struct Portion: Sendable {
    /// The next events, if there are any.
    package private(set) var events: [NumberedEvent] = []
    /// The round in which nothing has followed them; nil if the task has to read the feed again.
    package private(set) var lastInRound: UInt64?

    /// An empty one, which sends the task back to the feed.
    package init() {}

    /// `round` has begun before the reading. An end is left for the task itself to read.
    package init(_ reading: EventFeed.Reading, in round: UInt64) {
      switch reading {
      case .events(let found, let hasMore): (events, lastInRound) = (found, hasMore ? nil : round)
      case .nothing: lastInRound = round
      case .ended: break
      }
    }
  }

  /// Where a task waits, for its cancellation to find it. It is used under the lock.
  package struct Place: ~Copyable, Sendable {
    fileprivate let index: Atomic<Int> = .init(-1)

    /// One for each wait.
    package init() {}
  }

  @safe
  private struct Waiter {
    let task: UnsafeContinuation<Portion, any Error>
    let position: UInt64
  }

  private struct State {
    var round: UInt64 = 0
    var waiters: [Waiter?] = []
    /// The indices of cancelled waiters, which later ones take.
    var vacant: [Int] = []
  }

  private static var resumedPerTurn: Int { 256 }

  private let state: Mutex<State> = .init(State())
  private let loop: EventLoop
  private let threadLoop: UInt = ThreadLocal.eventLoop

  /// For the calling thread's loop. Tasks on no loop are resumed by `home`.
  init(home: EventLoop) { loop = EventLoop.current ?? home }

  /// Whether the calling task belongs here.
  package var isForThisThread: Bool { threadLoop == ThreadLocal.eventLoop }

  /// Read it before the feed.
  package var round: UInt64 { state.withLock { $0.round } }

  /// Resumes the task when this round is over or the task is cancelled, which may be at once.
  package func add(
    _ task: UnsafeContinuation<Portion, any Error>, wanting position: UInt64, in round: UInt64,
    at place: borrowing Place
  ) {
    let waiter: Waiter = unsafe Waiter(task: task, position: position)
    let isAdded: Bool = state.withLock { state in
      guard state.round == round, !CurrentTask.isCancelled else { return false }
      let index: Int = state.vacant.popLast() ?? state.waiters.count
      if index == state.waiters.count { state.waiters.append(nil) }
      state.waiters[index] = waiter
      place.index.store(index, ordering: .relaxed)
      return true
    }
    if !isAdded { unsafe task.resume(returning: Portion()) }
  }

  /// From within a task's cancellation: ends its wait, unless that hasn't begun or is ending.
  package func cancel(at place: borrowing Place, in round: UInt64) {
    let waiter: Waiter? = state.withLock { state in
      let index: Int = place.index.exchange(-1, ordering: .relaxed)
      guard state.round == round, index >= 0 else { return nil }
      state.vacant.append(index)
      return state.waiters[index].take()
    }
    unsafe waiter?.task.resume(returning: Portion())
  }

  /// The feed has changed.
  func wake(from feed: TopicFeed) {
    let ended: State = state.withLock { state in
      let next = State(round: state.round + 1)
      return exchange(&state, with: next)
    }
    if ended.waiters.count > ended.vacant.count { resumeLater(ended.waiters[...], from: feed) }
  }

  /// Tasks outlive their loop, so the job runs after its end, too.
  private func resumeLater(_ waiters: ArraySlice<Waiter?>, from feed: TopicFeed) {
    loop.executeSurely { [self] in
      resume(waiters.prefix(Self.resumedPerTurn), from: feed)
      guard waiters.count > Self.resumedPerTurn else { return }
      if loop.isCurrent { loop.scheduler.endTurnEarly() }
      resumeLater(waiters.dropFirst(Self.resumedPerTurn), from: feed)
    }
  }

  private func resume(_ waiters: ArraySlice<Waiter?>, from feed: TopicFeed) {
    let round: UInt64 = round
    var portion = Portion()
    var position: UInt64?
    for case let waiter? in waiters {
      if waiter.position != position {
        position = waiter.position
        portion = Portion(feed.readForTask(from: waiter.position), in: round)
      }
      unsafe waiter.task.resume(returning: portion)
    }
  }
}
