/// The core's intervals and time-outs, in nanoseconds. Each preset belongs to one for the log's
/// elections.
package struct ClusterOptions: Hashable, Sendable {
  /// The interval of `tick` events.
  package var tick: UInt64
  /// How often a leader sends heartbeats to its members.
  package var beatInterval: UInt64
  /// How long a node goes on accepting requests after a majority was last known to follow the
  /// leader.
  package var lease: UInt64
  package var detector: DetectorOptions
  /// The interval at which a node repeats its request to be admitted, and the time after which it
  /// gives up if its name is taken all the while.
  package var joinRetry: UInt64
  package var joinPatience: UInt64
  /// The time after which a proposal is sent again, and the time after which its result counts as
  /// unknown.
  package var proposalRetry: UInt64
  package var requestTimeout: UInt64
  /// Slots are redistributed when no node has joined or left for this time, unless some have no
  /// living owner.
  package var rebalanceDelay: UInt64
  /// The same while a member can't take its slots yet.
  package var rebalanceDelayMax: UInt64 { 40 * rebalanceDelay }
  /// Maximum number of voters; odd. More make each entry more expensive, and survive more failures.
  package var votersMax: Int
  /// Maximum number of this node's requests that are under way.
  package var requestsMax: Int { 32 }

  private static let ms: UInt64 = 1_000_000

  private init(beat: UInt64, lease: UInt64, detector: DetectorOptions) {
    tick = min(beat, 10 * Self.ms)
    beatInterval = beat
    self.lease = lease
    self.detector = detector
    joinRetry = 2 * beat
    joinPatience = 30_000 * Self.ms
    proposalRetry = 8 * beat
    requestTimeout = 10_000 * Self.ms
    rebalanceDelay = beat
    votersMax = 5
  }

  /// For loopback, or a quiet rack: elections after 50 ms.
  package static let fast = ClusterOptions(beat: 10 * ms, lease: 100 * ms, detector: .fast)
  /// Elections after 150 ms.
  package static let `default` = ClusterOptions(beat: 25 * ms, lease: 250 * ms, detector: .default)
  /// For links that are slow or machines that are busy: elections after 1 s.
  package static let relaxed = ClusterOptions(
    beat: 100 * ms, lease: 1_500 * ms, detector: .relaxed)

  /// The longest lease of all settings.
  package static let leaseMax = relaxed.lease
}
