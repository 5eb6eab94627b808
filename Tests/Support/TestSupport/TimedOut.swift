/// What a wait throws when its time is up. `script/parts/run-tests` may run a test again if all its
/// issues begin with "timed out:", so a wrong value must never be reported with this.
public struct TimedOut: Error, CustomStringConvertible {
  public let description: String

  /// - Parameter what: what was waited for.
  public init(_ what: String) { description = "timed out: \(what)" }
}
