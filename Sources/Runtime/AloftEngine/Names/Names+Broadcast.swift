package import AloftAtomics
package import AloftQueue
import AloftRegistry
import Synchronization

/// To all members of a group: each event loop gets one entry in its inbox for all of its members,
/// so a broadcast costs other loops no more room than a message to one of them.
extension Names {
  /// Sends to all members as they stand at this moment; the answer is how many accepted it, of how
  /// many. A connection of another loop accepts with its loop; whether its queue had room is known
  /// when the loop comes to it. A connection that misses it is reset, unless it skips.
  /// - Parameter completion: told once how many got it, of how many, by the thread that knows last.
  /// - Parameter isPromised: the caller has waited for room for this very message.
  package func broadcast(
    _ message: consuming Message, to group: NameKey, priority: UInt8 = 1, isPromised: Bool = false,
    completion: (@Sendable (_ reached: Int, _ members: Int) -> Void)? = nil
  ) -> (accepted: Int, members: Int) {
    let message = message
    let tally = completion.map { BroadcastTally($0) }
    let counts =
      section { directory in
        directory.withMembers(of: group) {
          broadcast(message, to: $0, priority, tally, in: group, isPromised: isPromised)
        }
      } ?? (accepted: 0, members: 0)
    tally?.finish(members: counts.members)
    return counts
  }

  private func broadcast(
    _ message: borrowing Message, to members: GroupMembers, _ priority: UInt8,
    _ tally: BroadcastTally?, in group: NameKey, isPromised: Bool
  ) -> (accepted: Int, members: Int) {
    let own = EventLoop.current?.number
    var accepted = 0
    var hasPlace: Bool? = isPromised ? true : nil
    var parcels: [Int: Parcel] = [:]
    func post(_ number: Int) {
      guard let parcel = parcels.removeValue(forKey: number) else { return }
      tally?.expect()
      let result: SendResult = EventLoop.post(parcel, to: number)
      if result == .accepted {
        accepted += parcel.postedCount
      } else {
        if result == .busy {
          _ = EventLoop.withExistingLoop(number) { $0.missed(parcel.connections) }
        }
        parcel.giveBack()
        tally?.add(reached: 0)
      }
    }
    members.forEach { target in
      guard let number = target.loop, number != own else {
        let result: RouteResult =
          target.kind == .connection
          ? write(message.share(), to: ConnectionID(rawValue: target.rawValue), isOffer: true)
          : send(message.share(), toAny: target, priority: priority)
        if result == .accepted {
          accepted += 1
          tally?.count(1)
        } else if result == .full {
          accepted += keep(message, for: target, in: group, priority, tally, &hasPlace)
        }
        return
      }
      if target.isMailbox {
        let result = EventLoop.reservePlace(MailboxID(rawValue: target.rawValue))
        if result == .full {
          accepted += keep(message, for: target, in: group, priority, tally, &hasPlace)
        }
        guard result == .accepted else { return }
      }
      let parcel =
        parcels[number] ?? Parcel(message.share(), priority: priority, tally: tally)
      parcel.targets.append(target)
      parcels[number] = parcel
    }
    for number in parcels.keys.sorted() { post(number) }
    return (accepted, members.count)
  }

  /// For a member that is full. Returns 1 if the message waits for it, because room was promised.
  @inline(never)
  private func keep(
    _ message: borrowing Message, for target: Target, in group: NameKey, _ priority: UInt8,
    _ tally: BroadcastTally?, _ hasPlace: inout Bool?
  ) -> Int {
    if target.isMailbox {
      if hasPlace == nil {
        let fingerprint: UInt = directory.fingerprint(group: group)
        hasPlace = pacedGroups.takePlace(in: fingerprint, atMs: loops[0].nowMs)
      }
      guard hasPlace == true, target.loop != nil else {
        // A caller that has passed a completion learns of the members that were missed.
        guard tally == nil else { return 0 }
        loops[0].limits.report(
          "capacity", "a full mailbox has missed a broadcast; one with a timeout would have waited")
        return 0
      }
      let id = MailboxID(rawValue: target.rawValue)
      guard EventLoop.sendPromised(message.share(), to: id, priority) else { return 0 }
    } else {
      let id = ConnectionID(rawValue: target.rawValue)
      let isKept: Bool? = EventLoop.current?.keepOrReset(id, message.block, isBroadcast: true)
      guard isKept == true else { return 0 }
    }
    tally?.count(1)
    return 1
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
