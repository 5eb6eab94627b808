import AloftAtomics

/// Judges whether a link's data connection moves, by the heartbeats on its other connection.
///
/// Each heartbeat reports how many bytes its sender has written to the data connection. That has
/// stalled when bytes are missing and none arrives, while heartbeats do. A peer that is idle, slow
/// or out of credit never looks so. Time counts only from heartbeat to heartbeat, and a long gap
/// counts little, so a pause of either process doesn't either.
///
/// Pure; times are nanoseconds.
package struct LinkProgress {
  /// One side's counts of the data connection's plain bytes, which wrap around.
  package struct Report: Equatable {
    package var sent: UInt32 = 0
    package var received: UInt32 = 0

    /// The kind of a heartbeat whose word is a report.
    static let kind: UInt8 = 1

    package init(word: UInt64 = 0) {
      sent = UInt32(truncatingIfNeeded: word)
      received = UInt32(truncatingIfNeeded: word >> 32)
    }

    package var word: UInt64 { UInt64(sent) | UInt64(received) << 32 }
  }

  package var own: Report = .init()
  /// Nil until the first one.
  package var reported: Report?
  /// How long nothing has arrived although something should have.
  package private(set) var stalledNs: UInt64 = 0
  private var unprobedNs: UInt64 = 0
  private var heartbeatAt: UInt64?
  private var receivedAtHeartbeat: UInt32 = 0

  /// The interval of the slowest timing's heartbeats.
  private static let stepMaxNs: UInt64 = 100_000_000
  /// A path that loses large packets is found and given up within ten seconds.
  private static let probeIntervalNs: UInt64 = 3_000_000_000
  /// A slow loop reads this much of a connection in one turn.
  private static let backlogMax: Int32 = 4 << 10

  package init() {}

  /// Whether the peer has written bytes that haven't arrived.
  private var lacksBytes: Bool {
    reported.map { Int32(bitPattern: $0.sent &- own.received) > 0 } ?? false
  }

  /// Whether a new record may have to wait behind others for some of the peer's turns.
  package var isBacklogged: Bool {
    reported.map { Int32(bitPattern: own.sent &- $0.received) > Self.backlogMax } ?? false
  }

  package var isProbeDue: Bool { unprobedNs >= Self.probeIntervalNs }

  package mutating func probed() { unprobedNs = 0 }

  /// - Parameter gapNs: the interval of heartbeats that this node has asked for, or 0.
  package mutating func heartbeatArrived(gapNs: UInt64, now: UInt64) {
    let passedNs: UInt64 = now.saturatingMinus(heartbeatAt ?? now)
    let stepNs: UInt64 = min(passedNs, max(gapNs, Self.stepMaxNs))
    let isQuiet: Bool = own.received == receivedAtHeartbeat
    stalledNs = isQuiet && lacksBytes ? stalledNs + stepNs : 0
    // A node that wants few heartbeats has many links, and probes each less often.
    unprobedNs += min(passedNs, Self.stepMaxNs)
    heartbeatAt = now
    receivedAtHeartbeat = own.received
  }
}
