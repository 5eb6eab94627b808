/// The ids under which a client gets its servers' requests. No id occurs twice in a session, even
/// if it moves: the client may answer a question long after the gateway that asked it has gone.
package struct QuestionIDs {
  /// The same at all gateways. Stored sessions may have used the ids below it without an epoch.
  private static let clusterBase: Int = 1 << 30
  /// With an epoch and a count below this, an id is below 2^53, which JavaScript holds exactly.
  package static let countMax: Int = 90_000_000

  private let epoch: UInt64?
  private var count: Int = 0

  /// - Parameter epoch: a number that no other home of the session has, before or afterwards. Nil
  ///   outside of a cluster, where a session has only one home.
  package init(epoch: UInt64?) { self.epoch = epoch }

  /// Nil when the ids are used up.
  package mutating func next() -> Int? {
    count += 1
    guard let epoch else { return count }
    return Self.id(epoch: Int(clamping: epoch), count: count)
  }

  /// Szudzik's pairing function gives each pair its own number, and small pairs small ones. So ids
  /// fit a signed 32-bit integer while both numbers are below 32,768.
  package static func id(epoch: Int, count: Int) -> Int? {
    guard epoch < countMax, count < countMax else { return nil }
    return clusterBase + (count < epoch ? epoch * epoch + count : count * count + count + epoch)
  }
}
