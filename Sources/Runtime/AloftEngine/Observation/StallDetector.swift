/// Decides from periodic samples of one loop whether it is stalled.
///
/// It counts samples instead of time, so a process that was stopped as a whole blames no call.
package struct StallDetector {
  package enum Verdict: Equatable {
    /// The loop has taken no turn since the last sample.
    case idle
    case working
    /// The turn has reached the threshold, or later another call has done so by itself.
    case stallBegins
    case stalled
  }

  /// The threshold is this many intervals between samples.
  static var intervalsPerThreshold: UInt32 { 2 }

  private var turns: UInt64 = 0
  /// Consecutive samples that have found the loop within the same turn, and in the same call.
  private var samples: UInt64 = 0
  private var callSamples: UInt64 = 0
  private var call: LoopCall?
  private var reported: LoopCall?

  package init() {}

  /// For how many intervals the present turn has lasted at least.
  var intervals: UInt64 { max(samples, 1) - 1 }

  /// `turns` is the loop's counter, and `call` is nil between turns.
  package mutating func sample(turns: UInt64, call: LoopCall?) -> Verdict {
    let hasMoved: Bool = turns != self.turns
    if hasMoved || call == nil {
      self = StallDetector()
      self.turns = turns
    }
    guard let call else { return hasMoved ? .working : .idle }
    samples += 1
    callSamples = call == self.call ? callSamples + 1 : 1
    self.call = call
    guard samples > Self.intervalsPerThreshold else { return .working }
    guard reported == nil || call != reported && callSamples > Self.intervalsPerThreshold else {
      return .stalled
    }
    reported = call
    return .stallBegins
  }
}
