import AloftAtomics

/// Predicts from the home loop's load which lease its node will need. `LeaseNeed` knows a delay
/// only when it has recurred, and by then leases have run out.
///
/// A longer lease makes a failover longer, so one slow turn doesn't count, nor does an idle pause.
package struct LeaseForecast {
  /// A renewal takes up to seven turns of the member and the leader, which vary.
  private static let renewalTurns: UInt64 = 9
  private static let turnMinNs: UInt64 = 25_000_000
  private static let turnBytesMin: UInt64 = 4 << 10
  /// Ticks that a long turn has delayed follow each other at once.
  private static let catchUpNs: UInt64 = 2_000_000
  /// As long as `LeaseNeed` remembers.
  private static let holdNs: UInt64 = 4_000_000_000

  private var last: (bytesReceived: UInt64, at: UInt64)?
  private var lastTurnNs: UInt64 = 0
  private var needNs: UInt64 = 0
  private var heldUntil: UInt64 = 0

  /// The load is light.
  package init() {}

  /// 0 while the load is light.
  package var needMs: UInt32 { UInt32(clamping: needNs / 1_000_000) }

  /// Whether a longer pause between two ticks can't be taken for a long turn.
  var isCalm: Bool { needNs == 0 && lastTurnNs == 0 }

  /// Called at each tick, with the bytes that the loop has ever received.
  package mutating func note(bytesReceived: UInt64, now: UInt64) {
    if now >= heldUntil { needNs = 0 }
    if let last, now < last.at + Self.catchUpNs { return }
    guard let former = exchange(&last, with: (bytesReceived, now)) else { return }
    let isLoaded: Bool = bytesReceived - former.bytesReceived >= Self.turnBytesMin
    let turnNs: UInt64 = isLoaded ? now.saturatingMinus(former.at) : 0
    let usualNs: UInt64 = min(turnNs, exchange(&lastTurnNs, with: turnNs))
    guard usualNs >= Self.turnMinNs else { return }
    let lengthNs: UInt64 = Self.renewalTurns * usualNs
    if lengthNs >= needNs / 2 { heldUntil = now + Self.holdNs }
    needNs = max(needNs, lengthNs)
  }
}
