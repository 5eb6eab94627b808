package import AloftLog
import AloftMembership

extension NodeOptions {
  /// The values of ``formatVersionMax``.
  package static let formatVersionLimits: ClosedRange<Int> = Int(Forms.oldestServed)...255

  /// Checks `expectedNodes`, `forgetAfter` and `formatVersionMax`.
  package func checkMembership() throws(NodeError) {
    if let forgetAfter, forgetAfter <= .zero {
      throw NodeError("the time after which members are forgotten must be above 0: \(forgetAfter)")
    }
    if let formatVersionMax, !Self.formatVersionLimits.contains(formatVersionMax) {
      throw NodeError(
        "the limit of the format version must be between \(Forms.oldestServed) and 255, not "
          + "\(formatVersionMax), because this release writes no earlier one: use the one in the "
          + "cluster's status, or remove the limit")
    }
    guard let expectedNodes else { return }
    guard (2...254).contains(expectedNodes) else {
      throw NodeError(
        "a node can expect 2 to 254 nodes, not \(expectedNodes): a single node founds its cluster "
          + "without seeds")
    }
    guard founding == .withoutSeeds else {
      throw NodeError(
        "nodes that expect each other choose the founder themselves: remove the option to found a "
          + "cluster, or to join only")
    }
    guard !seeds.isEmpty else {
      throw NodeError(
        "a node that expects \(expectedNodes) nodes needs seeds: give the addresses of all, or a "
          + "name for them")
    }
  }

  /// `forgetAfter` in nanoseconds, up to some 30 years.
  var forgetAfterNanoseconds: UInt64? {
    (forgetAfter ?? store.map { _ in .seconds(600) })
      .map { UInt64(min($0, .seconds(1 << 30)) / .nanoseconds(1)) }
  }
}
