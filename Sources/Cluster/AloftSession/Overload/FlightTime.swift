/// How long work takes once it has left its queue. Work with less time left isn't sent.
package struct FlightTime {
  /// A longer time may be that of a pause, which all work in flight has shared.
  private static var usualMaxNs: UInt64 { 3_000_000_000 }

  /// The shorter of the last two times.
  package private(set) var usualNs: UInt64 = 0
  /// The longer of them.
  package private(set) var slowNs: UInt64 = 0
  private var lastNs: UInt64 = 0

  /// Nothing is known yet.
  package init() {}

  /// A piece of work has taken so many nanoseconds.
  package mutating func note(_ tookNs: UInt64) {
    usualNs = min(lastNs, tookNs, Self.usualMaxNs)
    slowNs = max(lastNs, tookNs)
    lastNs = tookNs
  }
}
