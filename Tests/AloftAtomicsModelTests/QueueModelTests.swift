import ModelChecker
import ModelFibers
import Testing

/// What queues add to their rings, walked through every execution of small cases: no water mark is
/// left up over an empty queue.
@Suite(.enabled(if: model_fibers_are_usable() != 0))
struct QueueModelTests {
  @Test("The water marks: whoever hears of the rise is followed by who hears of the fall")
  func waterMarks() {
    let result = QueueCases.waterMarks().explore()
    #expect(result.fault == nil, "\(result)")
    print("water marks: \(result)")
  }

  @Test("A producer that doesn't look again after its flag: it stays up over an empty queue")
  func marksLeftUp() {
    let fault = QueueCases.waterMarks(looksAgain: false).explore().fault
    #expect(fault == .failure("above high water, and empty"))
  }

  @Test(
    "The flag of the marks with one order weakened: it stays up over an empty queue",
    arguments: [
      Weakening(
        kind: .compareExchange, words: QueueCases.isHigh, from: .sequential, to: .release),
      Weakening(kind: .load, words: QueueCases.isHigh, from: .sequential, to: .acquire),
    ])
  func weakenedMarks(weakening: Weakening) {
    let model = QueueCases.waterMarks()
    model.weakening = weakening
    #expect(model.explore().fault != nil)
  }
}
