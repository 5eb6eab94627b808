package import AloftAtomics
package import AloftQueue
import AloftRegistry
import Synchronization

extension Names {
  /// Sends to all present members of a group, and returns how many of them accepted the message.
  ///
  /// A connection of another loop accepts when that loop does. If its queue turns out to be full,
  /// it is reset, unless it skips messages. `isPromised` means that the caller has waited for
  /// capacity for this very message. `completion` gets the final counts, on any thread.
  package func broadcast(
    _ message: consuming Message, to group: NameKey, priority: UInt8 = 1, isPromised: Bool = false,
    completion: (@Sendable (_ reached: Int, _ members: Int) -> Void)? = nil
  ) -> (accepted: Int, members: Int) {
    let tally: BroadcastTally? = completion.map { BroadcastTally($0) }
    var broadcast = GroupBroadcast(
      names: self, group: group, message: message, priority: priority, tally: tally,
      hasPromise: isPromised ? true : nil)
    let members: Int? = section { directory in
      directory.withMembers(of: group) { members in
        broadcast.send(to: members.byLoop)
        return members.count
      }
    }
    // A report calls the program's logger, for which no drain may have to wait.
    if broadcast.hasMissedMailbox, completion == nil {
      loops[0].limits.report(
        "capacity", "a full mailbox has missed a broadcast; one with a timeout would have waited")
    }
    tally?.finish(members: members ?? 0)
    return (broadcast.accepted, members ?? 0)
  }
}

/// One broadcast on its sender. Each other loop gets one `Parcel`, which refers to the group's list
/// of that loop's members. The sender serves its own loop's members last, while the others work.
private struct GroupBroadcast: ~Copyable {
  /// From this many members on, a sending loop flushes a parcel at once, so that the other loop can
  /// begin. Smaller parcels are batched like other messages.
  private static var flushedMin: Int { 64 }

  let names: Names
  let group: NameKey
  let message: Message
  let priority: UInt8
  let tally: BroadcastTally?
  /// Whether full mailboxes keep the message. Nil until the first one is found.
  var hasPromise: Bool?
  var accepted: Int = 0
  var hasMissedMailbox: Bool = false

  mutating func send(to members: MembersByLoop) {
    let sender: EventLoop? = .current
    for share in members.shares {
      guard let number: Int = share.loop, number != sender?.number else { continue }
      _ = EventLoop.withExistingLoop(number) { post(share, to: $0, from: sender) }
    }
    for share in members.shares where share.loop == nil || share.loop == sender?.number {
      for target in share.targets { send(to: target) }
    }
  }

  private mutating func post(
    _ share: MembersByLoop.Share, to loop: EventLoop, from sender: EventLoop?
  ) {
    let buffer: SendBuffers.Buffer? = unsafe sender?.sendBuffers.find(loop.number)
    let parcel = Parcel(message.share(), priority: priority, tally: tally)
    parcel.targets = share.targets
    if share.hasMailboxes {
      // A drain must wait for this sender, or the sender must find the gate closed. A thread is
      // already marked as using the loop, and needs only the fence.
      if let buffer = unsafe buffer { unsafe sender?.sendBuffers.register(buffer) }
      atomicMemoryFence(ordering: .sequentiallyConsistent)
      parcel.targets = admitted(share.targets)
    }
    tally?.expect()
    let result: SendResult = parcel.post(to: loop)
    if result == .accepted {
      accepted += parcel.postedCount
      guard let buffer = unsafe buffer, share.targets.count >= Self.flushedMin else { return }
      unsafe sender?.sendBuffers.flush(buffer)
    } else {
      if result == .busy { loop.rejectedWrites.noteMissed(parcel.connections) }
      parcel.returnCredits()
      tally?.add(reached: 0)
    }
  }

  /// Takes a place in each mailbox. The list is copied only if a mailbox is closed or full.
  private mutating func admitted(_ targets: [Target]) -> [Target] {
    var rest: [Target]?
    for index in targets.indices {
      let target: Target = targets[index]
      let id = MailboxID(rawValue: target.word)
      let result: SendResult = target.isMailbox ? MailboxAdmission.admit(id) : .accepted
      if result == .accepted {
        rest?.append(target)
        continue
      }
      if rest == nil { rest = Array(targets[..<index]) }
      guard result == .full else { continue }
      id.countRefusals()
      keep(for: target)
    }
    return rest ?? targets
  }

  /// Sends to a member on the sender's own loop, or on another node.
  private mutating func send(to target: Target) {
    let result: RouteResult =
      target.kind == .connection
      ? names.write(message.share(), to: ConnectionID(rawValue: target.rawValue), isOffer: true)
      : names.send(message.share(), toAny: target, priority: priority)
    if result == .accepted { countAccepted() } else if result == .full { keep(for: target) }
  }

  private mutating func countAccepted() {
    accepted += 1
    tally?.count(1)
  }

  /// Lets the message wait for a full member, if the sender was promised capacity.
  @inline(never)
  private mutating func keep(for target: Target) {
    guard target.isMailbox else {
      let id = ConnectionID(rawValue: target.rawValue)
      let writes: RejectedWrites? = EventLoop.current?.rejectedWrites
      if writes?.keepOrReset(id, message.block, isBroadcast: true) == true { countAccepted() }
      return
    }
    if hasPromise == nil {
      let fingerprint: UInt = names.directory.fingerprint(group: group)
      hasPromise = names.pacedGroups.takePlace(in: fingerprint, atMs: names.loops[0].nowMs)
    }
    if hasPromise == true, target.loop != nil {
      let id = MailboxID(rawValue: target.rawValue)
      if WaitingSenders.sendPromised(message.share(), to: id, priority) { countAccepted() }
    } else {
      hasMissedMailbox = true
    }
  }
}

/// How many members of a group a broadcast has reached, gathered from their event loops.
final class BroadcastTally: Sendable {
  private struct State {
    var reached = 0
    var members = 0
    /// Parcels whose result is outstanding, and the sender until it has finished.
    var awaited = 1
  }

  private let state = Mutex(State())
  private let completion: @Sendable (Int, Int) -> Void

  init(_ completion: @escaping @Sendable (Int, Int) -> Void) { self.completion = completion }

  /// One parcel more is about to be sent.
  func expect() { state.withLock { $0.awaited += 1 } }

  /// Members that the sender reached itself.
  func count(_ reached: Int) { state.withLock { $0.reached += reached } }

  /// A parcel has been delivered or dropped.
  func add(reached: Int) { answered { $0.reached += reached } }

  /// The sender is through.
  func finish(members: Int) { answered { $0.members = members } }

  private func answered(_ change: (inout State) -> Void) {
    let result = state.withLock { state -> State? in
      change(&state)
      state.awaited -= 1
      return state.awaited == 0 ? state : nil
    }
    if let result { completion(result.reached, result.members) }
  }
}
