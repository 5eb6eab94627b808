import AloftAtomics

/// Predicts from a loop's load which lease its node will need. `LeaseNeed` knows a delay only when
/// it has recurred, and by then leases have run out.
///
/// A longer lease makes a failover longer, so one slow turn doesn't count, nor does an idle pause.
package struct LeaseForecast {
  /// A loop's load.
  package struct Work {
    let bytesReceived: UInt64
    let connectionsAccepted: UInt64

    /// The totals may not decrease.
    package init(bytesReceived: UInt64, connectionsAccepted: UInt64) {
      self.bytesReceived = bytesReceived
      self.connectionsAccepted = connectionsAccepted
    }
  }

  /// A renewal takes up to seven turns of the member and the leader, which vary.
  private static let renewalTurns: UInt64 = 9
  private static let turnMinNs: UInt64 = 25_000_000
  private static let turnBytesMin: UInt64 = 4 << 10
  /// Ticks that a long turn has delayed follow each other at once.
  private static let catchUpNs: UInt64 = 2_000_000
  /// So many connections in one tick, soon after a member is lost, are the first of its clients.
  private static let returningMin: UInt64 = 16
  private static let returningNeedNs: UInt64 = 400_000_000
  /// As long as `LeaseNeed` remembers.
  private static let holdNs: UInt64 = 4_000_000_000

  private var last: (work: Work, at: UInt64)?
  private var lastTurnNs: UInt64 = 0
  private var members: Int = 0
  private var returningUntil: UInt64 = 0
  private var needNs: UInt64 = 0
  private var heldUntil: UInt64 = 0

  /// The load is light.
  package init() {}

  /// 0 while the load is light.
  package var needMs: UInt32 { UInt32(clamping: needNs / 1_000_000) }

  /// Whether a longer pause between two ticks can't be taken for a long turn or a rush of clients.
  func isCalm(now: UInt64) -> Bool { needNs == 0 && lastTurnNs == 0 && now >= returningUntil }

  /// Called at each tick.
  package mutating func note(_ work: Work, membersHeard: Int, now: UInt64) {
    if now >= heldUntil { needNs = 0 }
    if membersHeard < exchange(&members, with: membersHeard) { returningUntil = now + Self.holdNs }
    if let last, now < last.at + Self.catchUpNs { return }
    guard let former = exchange(&last, with: (work, now)) else { return }
    let isLoaded: Bool = work.bytesReceived - former.work.bytesReceived >= Self.turnBytesMin
    let turnNs: UInt64 = isLoaded ? now.saturatingMinus(former.at) : 0
    let usualNs: UInt64 = min(turnNs, exchange(&lastTurnNs, with: turnNs))
    if usualNs >= Self.turnMinNs { expect(Self.renewalTurns * usualNs, now: now) }
    let accepted: UInt64 = work.connectionsAccepted - former.work.connectionsAccepted
    if accepted >= Self.returningMin, now < returningUntil {
      expect(Self.returningNeedNs, now: now)
    }
  }

  private mutating func expect(_ lengthNs: UInt64, now: UInt64) {
    if lengthNs >= needNs / 2 { heldUntil = now + Self.holdNs }
    needNs = max(needNs, lengthNs)
  }
}
