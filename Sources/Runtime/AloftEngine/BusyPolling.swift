/// Decides whether an idle loop polls instead of sleeping. As in the kernel's halt polling, the
/// window doubles when work follows a sleep, and halves when a poll finds nothing.
struct BusyPolling {
  private let windowMax: UInt64
  private var window: UInt64 = 0
  private var lastWork: UInt64 = 0
  private var hasSlept: Bool = false

  /// All times are in nanoseconds.
  init(windowMax: UInt64) { self.windowMax = windowMax }

  mutating func noteWork(at now: UInt64) { lastWork = now }

  mutating func noteSleep() { hasSlept = true }

  mutating func polls(now: UInt64) -> Bool {
    if exchange(&hasSlept, with: false) { window = min(max(window * 2, windowMax / 8), windowMax) }
    if now &- lastWork < window { return true }
    window /= 2
    return false
  }
}
