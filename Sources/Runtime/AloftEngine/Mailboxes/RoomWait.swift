package import AloftAtomics
import AloftQueue
import AloftRegistry
import Synchronization

/// A caller that waits until loops have worked off what it sent them, and until connections and
/// mailboxes on them have room. It is answered once.
///
/// A job goes to each of these loops, behind all that the caller has sent there. The deadline
/// doesn't depend on them, for a loop whose inbox is full may well be blocked.
package final class RoomWait: Sendable {
  private struct State {
    /// Loops and mailboxes that have yet to answer.
    var awaited: Int = 1
    /// Those of them that are congested mailboxes, which take a message after the limit anyway.
    var congested: Int = 0
    var completion: (@Sendable (WaitOutcome) -> Void)?
    var timeLimit: TimeLimit?
  }

  private let asker: EventLoop? = EventLoop.current
  private let limit: UInt64
  /// Whether there is one receiver, whose end is the answer. A group goes on without a member.
  let isSingle: Bool
  private let state: Mutex<State>

  private init(
    limit: UInt64, isSingle: Bool, _ completion: @escaping @Sendable (WaitOutcome) -> Void
  ) {
    self.limit = min(limit, UInt64(UInt32.max))
    self.isSingle = isSingle
    state = Mutex(State(completion: completion))
  }

  /// Any thread: waits for a loop's inbox and, if one is given, for a connection's queue.
  ///
  /// `completion` runs on the calling loop, after this call. For other threads it runs on the loop
  /// that answers, or with a failure on any thread.
  package static func begin(
    loop number: Int, connection: ConnectionID? = nil, withinMilliseconds limit: UInt64,
    _ completion: @escaping @Sendable (WaitOutcome) -> Void
  ) {
    let wait = RoomWait(limit: limit, isSingle: true, completion)
    wait.startClock()
    wait.ask(loop: number, connection.map { [$0] } ?? [])
  }

  /// The same for the members of a group.
  fileprivate static func begin(
    members: [Target], or fallback: Int, withinMilliseconds limit: UInt64,
    _ completion: @escaping @Sendable (WaitOutcome) -> Void
  ) {
    let wait = RoomWait(limit: limit, isSingle: false, completion)
    var connections: [Int: [ConnectionID]] = [:]
    var bounded: [MailboxID] = []
    var congested: [MailboxID] = []
    for member in members {
      guard let number: Int = member.loop else { continue }
      if member.isMailbox {
        let id = MailboxID(rawValue: member.rawValue)
        if MailboxGates.place(id)?.gate.load().isBounded == true { bounded.append(id) }
        if BacklogLimit.isExceeded(at: id) { congested.append(id) }
        if connections[number] == nil { connections[number] = [] }
      } else {
        connections[number, default: []].append(ConnectionID(rawValue: member.rawValue))
      }
    }
    if connections.isEmpty { connections[wait.asker?.number ?? fallback] = [] }
    let count: Int = bounded.count + congested.count + connections.count
    wait.state.withLock { ($0.awaited, $0.congested) = (count, congested.count) }
    wait.startClock()
    for id in congested {
      BacklogLimit.wait(for: id, withinMilliseconds: wait.limit) {
        wait.answer(.accepted, isOfCongested: true)
      }
    }
    for id in bounded {
      WaitingSenders.awaitCapacity(in: id, withinMilliseconds: wait.limit) { outcome in
        wait.answer(outcome == .timedOut ? .timedOut : .accepted)
      }
    }
    for (number, ids) in connections.sorted(by: { $0.key < $1.key }) { wait.ask(loop: number, ids) }
  }

  /// A limit of 0 would always pass before the loops can answer.
  private func startClock() {
    let timeLimit = TimeLimit(after: .milliseconds(max(limit, 1)), for: .callback) { [self] in
      // The loops of congested mailboxes answer at this time, too, and not with a failure.
      if state.withLock({ $0.awaited > $0.congested }) { answer(.timedOut) }
    }
    // It holds this wait, and only the answer releases it.
    state.withLock { if $0.completion != nil { $0.timeLimit = timeLimit } }
  }

  private func ask(loop number: Int, _ connections: [ConnectionID]) {
    // Released unanswered by a loop that has ended.
    let promise = Promise<WaitOutcome>(ended: .closed) { [self] in answer($0) }
    _ = EventLoop.withExistingLoop(number) { loop in
      // What the caller sends to its own loop from here on doesn't wait for the job.
      if loop.isCurrent { for id in connections { loop.outputReserve.promise(0, to: id) } }
      loop.executeUnrefused { [self, unowned loop] in
        if connections.isEmpty { return promise.complete(.accepted) }
        loop.roomLine.add(self, for: connections, promise)
      }
    }
  }

  var isAnswered: Bool { state.withLock { $0.completion == nil } }

  private func answer(_ outcome: WaitOutcome, isOfCongested: Bool = false) {
    let last: State? = state.withLock { state in
      state.awaited -= 1
      if isOfCongested { state.congested -= 1 }
      guard state.completion != nil, state.awaited == 0 || outcome != .accepted else { return nil }
      defer { state = State() }
      return state
    }
    guard let last, let completion = last.completion else { return }
    let complete: @Sendable () -> Void = { [timeLimit = last.timeLimit] in
      timeLimit?.cancel()
      completion(outcome)
    }
    if let asker { asker.executeSurely(complete) } else { complete() }
  }
}

extension Names {
  /// Any thread: `completion` is told when the members of a group have room. See `RoomWait`.
  /// - Parameter isForOneMessage: the caller broadcasts with `isPromised`, so no place is noted.
  package func awaitRoom(
    in group: NameKey, withinMilliseconds limit: UInt64, isForOneMessage: Bool = false,
    _ completion: @escaping @Sendable (WaitOutcome) -> Void
  ) {
    let fingerprint: UInt = directory.fingerprint(group: group)
    pacedGroups.insert(fingerprint)
    let members: [Target] = members(group)
    let needsPlace: Bool = !isForOneMessage && members.contains(where: \.isMailbox)
    RoomWait.begin(members: members, or: loops[0].number, withinMilliseconds: limit) {
      [pacedGroups, first = loops[0]] outcome in
      if needsPlace, outcome == .accepted {
        pacedGroups.promisePlace(in: fingerprint, atMs: first.nowMs)
      }
      completion(outcome)
    }
  }

  /// A connection has joined a group whose senders may have been told of room before.
  func notePaced(_ id: ConnectionID) {
    _ = EventLoop.withExistingLoop(id.loop) { loop in
      if loop.isCurrent { return loop.outputReserve.promise(0, to: id) }
      loop.executeUnrefused { [unowned loop] in loop.outputReserve.promise(0, to: id) }
    }
  }
}
