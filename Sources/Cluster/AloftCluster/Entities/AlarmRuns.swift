/// The runs of an alarm or a message that have begun and never ended, as when it ends its process.
///
/// An alarm's first run costs no write. An owner that finds it overdue can't know whether a former
/// one has lost a run, so it stores that it begins one. The alarm's end removes that count, and so
/// does an owner that hands the entity over.
struct AlarmRuns: Hashable {
  /// The pause grows fourfold from four seconds to about an hour.
  private static let countMax: UInt8 = 6

  let count: UInt8
  /// When the last one began, by the cluster's clock.
  let beganMs: UInt64

  init(count: Int, beganMs: UInt64) {
    self.count = min(Self.countMax, UInt8(clamping: count))
    self.beganMs = beganMs
  }

  /// When the next run may begin. Alarms that were lost together get different pauses, so that the
  /// sound ones don't run beside the broken one again.
  func resumptionMs(seed: UInt64) -> UInt64 {
    let pauseMs: UInt64 = 1_000 << (2 * UInt64(count))
    return beganMs &+ pauseMs &+ (seed >> UInt64(count)) % (pauseMs / 2)
  }
}
