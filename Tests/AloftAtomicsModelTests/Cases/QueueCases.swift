import AloftAtomics
import ModelChecker

/// The small cases of what queues add to their rings: the water marks.
enum QueueCases {
  static let isHigh = 80..<81

  /// One pushes up to the high mark, one pops down to the low one: at rest the flag is down, and
  /// whoever was told of a rise is followed by somebody who is told of the fall. With `looksAgain`
  /// off the push doesn't look at the depth again after it has set the flag.
  static func waterMarks(looksAgain: Bool = true) -> Model {
    let model = Model(words: 128)
    let ring = MPMCRingCore(memory: model.memory, capacity: 2)
    let marks = QueueCounters(memory: model.memory.advanced(by: 64), high: 1, low: 0)
    model.thread("producer") { [unowned model] in
      _ = ring.push(7)
      if looksAgain {
        if marks.pushed({ ring.count }) { model.record(1) }
      } else if ring.count >= 1, !marks.isAboveHighWater {
        model.memory.storeSequential(80, 1)
        model.record(1)
      }
    }
    let item = ModelBuffer([0])
    model.thread("consumer") { [unowned model] in
      model.attempt { ring.pop(&item.start[0]).isItem ? () : nil }
      if marks.popped({ ring.count }) { model.record(1) }
    }
    model.finally { [unowned model] records in
      if model.newest(80) != 0 { return "above high water, and empty" }
      return records[0].count == records[1].count ? nil : "\(records)"
    }
    return model
  }
}
