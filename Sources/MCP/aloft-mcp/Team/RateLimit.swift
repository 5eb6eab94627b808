import AloftSystem

/// A token bucket that holds `count` calls, and refills within `period`.
package struct RateLimit: Equatable, Sendable {
  let text: String
  private let count: Int
  private let period: Duration

  /// Reads "60/min" or "100/10s".
  package init?(_ text: String) {
    let parts: [Substring] = text.split(separator: "/").map { PlainText.Line.trimmed($0) }
    guard parts.count == 2, let count = Int(parts[0]), 1...1_000_000_000 ~= count,
      let first = parts[1].first,
      let period = Written.duration((first.isNumber ? "" : "1") + parts[1], unit: .seconds(1)),
      period > .zero, period <= .seconds(366 * 86_400)
    else { return nil }
    (self.text, self.count, self.period) = (text, count, period)
  }

  /// The smaller bucket with the slower refill, which exceeds neither limit.
  init(stricterOf first: RateLimit, _ second: RateLimit) {
    text = "\(first.text) and \(second.text)"
    count = min(first.count, second.count)
    period = max(first.period / first.count, second.period / second.count) * count
  }

  /// Takes a token from a bucket that is full again at `fullAt`, or returns the wait for one.
  package func take(_ fullAt: inout Duration, now: Duration) -> Duration? {
    let next: Duration = max(fullAt, now) + period / count
    guard next - now <= period else { return next - now - period }
    fullAt = next
    return nil
  }
}
