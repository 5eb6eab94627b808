package import AloftMembership

/// Gathers the log's messages for members without a vote, while they follow each other closely.
///
/// No write waits for such a member, but each message wakes three of its threads and its disk. A
/// log takes late messages like any others, so this changes nothing but the time.
package struct StandbyPacer {
  /// How long a message waits at most.
  package static let delayMs: UInt64 = 20
  /// Messages that are this far apart on average don't wait ...
  private static let spacingNs: UInt64 = 8_000_000
  /// ... nor does a burst of this number, such as that for a member that joins.
  private static let burst: UInt64 = 32
  /// So that a member that catches up isn't slowed down.
  private static let heldBytesMax = 128 << 10

  private struct Lane {
    /// When the messages so far would have been sent, had they kept the spacing.
    var evenAt: UInt64 = 0
    var held: [Released] = []
    var heldBytes = 0

    mutating func release() -> [Released] {
      defer { (held, heldBytes) = ([], 0) }
      return held
    }
  }

  /// A message that is to be sent now.
  package typealias Released = (member: NodeID, message: [UInt8])

  package init() {}

  package enum Verdict {
    /// `release` has to be called within `delayMs`.
    case held
    /// The caller sends it, behind these.
    case send(behind: [Released])
  }

  private var lanes: [NodeID: Lane] = [:]

  /// Paces the standbys among these members from now on, and releases what was held.
  package mutating func setMembers(_ members: [LogMember]) -> [Released] {
    let released = release()
    lanes = [:]
    for member in members where member.role == .standby { lanes[member.id] = Lane() }
    return released
  }

  /// Decides on a message; one that is held is copied.
  package mutating func offer(_ message: UnsafeRawBufferPointer, to id: NodeID, now: UInt64)
    -> Verdict
  {
    guard var lane = lanes.removeValue(forKey: id) else { return .send(behind: []) }
    defer { lanes[id] = lane }
    let limit = now + Self.burst * Self.spacingNs
    let mustWait = lane.evenAt >= limit || !lane.held.isEmpty
    lane.evenAt = min(max(lane.evenAt, now), limit) + Self.spacingNs
    guard mustWait, lane.heldBytes + message.count <= Self.heldBytesMax else {
      return .send(behind: lane.release())
    }
    lane.held.append((id, unsafe Array(message)))
    lane.heldBytes += message.count
    return .held
  }

  /// All that is held, in order for each member.
  package mutating func release() -> [Released] {
    Array(lanes.keys).flatMap { lanes[$0]?.release() ?? [] }
  }
}
