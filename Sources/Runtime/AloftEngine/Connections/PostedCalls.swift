import AloftAtomics
import Synchronization

/// Keeps calls on a loop's connections from overtaking those that tasks have posted.
///
/// The inbox keeps the order of one thread's calls, and of all calls that tasks post. But a task
/// can post a call from an actor, and then continue on the loop while that call is still in the
/// inbox. So the calls of tasks are also listed here until they are performed, and a direct call
/// first performs those that have to precede it.
package final class PostedCalls: @unchecked Sendable {
  // @unchecked: `activity` belongs to the loop's thread. The rest is locked or atomic.

  /// The kind of posted call that the loop is performing.
  enum Activity {
    case none
    /// A write whose caller can't learn of `wouldBlock`, and so can't retry it.
    case write
    case other

    init(_ action: PostedCall.Action) {
      switch action {
      case .write, .protocolWrite: self = .write
      case .post, .response, .control: self = .other
      }
    }
  }

  private struct State {
    /// The calls for each connection, oldest first. The first one is never claimed.
    var calls: [ConnectionID: FIFO<PostedCall>] = [:]
    var hasLoopEnded: Bool = false
  }

  @safe @exclusivity(unchecked) var activity: Activity = .none
  /// Lets direct calls skip the lock. A relaxed load suffices, because it only has to see the posts
  /// that happened before the direct call.
  private let hasCalls: Atomic<Bool> = .init(false)
  private let state: Mutex<State> = .init(State())

  /// Lists a task's call that the inbox has accepted. Any thread may call this.
  func track(_ call: PostedCall) {
    state.withLock { state in
      guard !call.isClaimed, !state.hasLoopEnded else { return }
      if state.calls.isEmpty { hasCalls.store(true, ordering: .relaxed) }
      state.calls[call.connection, default: FIFO()].append(call)
    }
  }

  /// Returns whether a task's call that has come through the inbox is still to be performed.
  func claim(_ call: PostedCall) -> Bool {
    state.withLock { state in
      guard !exchange(&call.isClaimed, with: true) else { return false }
      removeClaimed(of: call.connection, from: &state)
      return true
    }
  }

  /// Performs the calls that the running task has posted to a connection. On the loop's thread.
  @inline(__always)
  package func performCallsOfCurrentTask(on id: ConnectionID) {
    if hasCalls.load(ordering: .relaxed) { performCalls(on: id, ofAllTasks: false) }
  }

  /// Performs the calls that any task has posted to a connection whose output is about to end, so
  /// that this end doesn't discard them. On the loop's thread.
  @inline(__always)
  package func performCallsOfAllTasks(on id: ConnectionID) {
    if hasCalls.load(ordering: .relaxed) { performCalls(on: id, ofAllTasks: true) }
  }

  /// Releases the calls that the loop will never perform.
  func loopEnded() {
    _ = state.withLock { exchange(&$0, with: State(hasLoopEnded: true)) }
  }

  @inline(never)
  private func performCalls(on id: ConnectionID, ofAllTasks: Bool) {
    // A posted call has its place in the order already.
    guard activity == .none, ofAllTasks || EventLoop.current?.scheduler.isRunningTask == true
    else { return }
    let task: UInt = CurrentTask.address
    let due: [PostedCall] = state.withLock { state in
      let due: [PostedCall] =
        state.calls[id]?.filter { !$0.isClaimed && (ofAllTasks || $0.task == task) } ?? []
      for call in due { call.isClaimed = true }
      removeClaimed(of: id, from: &state)
      return due
    }
    for call in due { call.perform(completesLater: true) }
  }

  private func removeClaimed(of id: ConnectionID, from state: inout State) {
    guard let index = state.calls.index(forKey: id) else { return }
    while state.calls.values[index].first?.isClaimed == true {
      state.calls.values[index].popFirst()
    }
    guard state.calls.values[index].isEmpty else { return }
    state.calls.remove(at: index)
    if state.calls.isEmpty { hasCalls.store(false, ordering: .relaxed) }
  }
}
