package import AloftMembership

/// Why a request has failed, where an outcome says more than its code.
///
/// Snapshots and messages hold a reason as a code and one number, and so do `SessionFailure` and
/// the C API. This file alone maps between the two forms, and the numbers must never change.
/// Those of `malformed` were format versions that a request needed, and aren't used again.
package enum SessionReason: Hashable, Sendable {
  /// An earlier write with other contents has the caller's key. For a publication to a topic,
  /// `lastEvent` is that write's; a reader can't tell event 1 from none.
  case keyTaken(lastEvent: UInt64?)
  case tooLarge(limit: UInt64)
  case outboxFull(limit: UInt64)
  case principalFull(limit: UInt64)
  case storeFull(limit: UInt64)
  case attachmentsFull(limit: UInt64)
  /// The request names an event after the session's last one.
  case badNumber(lastEvent: UInt64)
  /// The durability isn't possible with so few voters, or with a database that has no standby: 0.
  case weaker(voters: UInt64)
  /// Another node serves the session. Its number is 0 if this node knows none.
  case moved(to: NodeID)
  /// The write is a former owner's. No message or snapshot has this reason.
  case fenced
  /// The slot's former owner may still serve it for so long at most; 0 if that isn't known.
  case notReady(waitMs: UInt64)
  /// The write has to wait for the end of a loan.
  case lent
  /// Too many operations are waiting. A count of 2^20 or more reads as `memoryFull`.
  case queueFull(count: UInt64)
  /// The sessions have reached the node's limit of memory.
  case memoryFull(limit: UInt64)
  /// The write needs room while the cluster's disks are nearly full.
  case diskLow
  /// The write has a caller's key while the keys have no room.
  case keysFull
  /// The write makes a topic's state grow while the states have no room.
  case statesFull
  /// The write may have been done, and repeating it can't tell, as when its key may be forgotten.
  case unresolvable
  /// The write's key is known, but the result of the earlier write with that key isn't.
  case outcomeForgotten
  /// The client's token doesn't cover the principal that the request names. No snapshot has this.
  case notCovered
}

/// The numbers that stand for a reason, and not for a quantity.
private enum Sentinel {
  static var noEvent: UInt64 { 1 }
  static var fenced: UInt64 { 1 }
  static var lent: UInt64 { .max }
  static var diskLow: UInt64 { 0xFFFF_FFFF }
  static var keysFull: UInt64 { 0xFFFF_FFFE }
  static var statesFull: UInt64 { 0xFFFF_FFFD }
  static var unresolvable: UInt64 { 1 }
  static var outcomeForgotten: UInt64 { 2 }
  static var notCovered: UInt64 { 1 }
}

extension SessionOutcome {
  package init(because reason: SessionReason, version: UInt64 = 0) {
    func outcome(_ code: SessionCode, _ number: UInt64) -> SessionOutcome {
      SessionOutcome(code, version: version, rawNumber: number)
    }
    self =
      switch reason {
      case .keyTaken(let lastEvent): outcome(.exists, lastEvent ?? Sentinel.noEvent)
      case .tooLarge(let limit): outcome(.tooLarge, limit)
      case .outboxFull(let limit): outcome(.outboxFull, limit)
      case .principalFull(let limit): outcome(.principalFull, limit)
      case .storeFull(let limit): outcome(.storeFull, limit)
      case .attachmentsFull(let limit): outcome(.attachmentsFull, limit)
      case .badNumber(let lastEvent): outcome(.badNumber, lastEvent)
      case .weaker(let voters): outcome(.weaker, voters)
      case .moved(let node): outcome(.moved, UInt64(node.rawValue))
      case .notReady(let waitMs): outcome(.notReady, waitMs)
      case .fenced: outcome(.notAccepting, Sentinel.fenced)
      case .lent: outcome(.notReady, Sentinel.lent)
      case .queueFull(let count): outcome(.busy, count)
      case .memoryFull(let limit): outcome(.busy, limit)
      case .diskLow: outcome(.busy, Sentinel.diskLow)
      case .keysFull: outcome(.busy, Sentinel.keysFull)
      case .statesFull: outcome(.busy, Sentinel.statesFull)
      case .unresolvable: outcome(.uncertain, Sentinel.unresolvable)
      case .outcomeForgotten: outcome(.uncertain, Sentinel.outcomeForgotten)
      case .notCovered: outcome(.forbidden, Sentinel.notCovered)
      }
  }

  /// Nil if the request was done, or the code says all. A number that only a later release knows
  /// reads as the nearest reason, and stays in the outcome as it is.
  package var reason: SessionReason? {
    let number: UInt64 = rawNumber
    return switch code {
    case .exists where number != 0: .keyTaken(lastEvent: number == Sentinel.noEvent ? nil : number)
    case .tooLarge: .tooLarge(limit: number)
    case .outboxFull: .outboxFull(limit: number)
    case .principalFull: .principalFull(limit: number)
    case .storeFull: .storeFull(limit: number)
    case .attachmentsFull: .attachmentsFull(limit: number)
    case .badNumber: .badNumber(lastEvent: number)
    case .weaker: .weaker(voters: number)
    case .moved: .moved(to: NodeID(rawValue: UInt8(exactly: number) ?? 0))
    case .notAccepting where number == Sentinel.fenced: .fenced
    case .notReady: isLent ? .lent : .notReady(waitMs: number)
    case .busy where number == Sentinel.diskLow: .diskLow
    case .busy where number == Sentinel.keysFull: .keysFull
    case .busy where number == Sentinel.statesFull: .statesFull
    case .busy where number >= SessionLimits.memoryBytesMin: .memoryFull(limit: number)
    case .busy: .queueFull(count: number)
    case .uncertain where number == Sentinel.outcomeForgotten: .outcomeForgotten
    case .uncertain where number != 0: .unresolvable
    case .forbidden where number == Sentinel.notCovered: .notCovered
    case .done, .repeated, .exists, .unknown, .closed, .conflict, .forbidden, .notFields,
      .badTransition, .malformed, .notAccepting, .uncertain, .behind:
      nil
    }
  }

  /// Whether the reason is `lent`. Writes ask this, so it decodes nothing else.
  package var isLent: Bool { code == .notReady && rawNumber == Sentinel.lent }
}
