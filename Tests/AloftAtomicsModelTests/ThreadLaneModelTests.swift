import AloftAtomics
import ModelChecker
import ModelFibers
import Testing

/// Thread lanes in every execution of small cases, and twins of them that are wrong in one way.
@Suite(.enabled(if: model_fibers_are_usable() != 0))
struct ThreadLaneModelTests {
  private typealias Cases = ThreadLaneCases

  private func expectSound(_ model: Model) {
    let result: Model.Result = model.explore()
    #expect(result.fault == nil && result.executions > 1, "\(result)")
  }

  private func expectFound(_ model: Model, with weakening: Weakening? = nil) {
    model.weakening = weakening
    let result: Model.Result = model.explore()
    switch result.fault {
    case .race?, .failure?: break
    default: Issue.record("not found: \(result)")
    }
  }

  @Test("A send that happens after another thread's comes after it")
  func order() { expectSound(Cases.order()) }

  @Test("One thread's items keep their order between its lane and the ring")
  func oneThread() { expectSound(Cases.oneThread()) }

  @Test("No wake-up is lost, whether the lane stays or closes", arguments: [true, false])
  func sleep(isKept: Bool) { expectSound(Cases.sleep(isKept: isKept)) }

  @Test("A closed lane has all that was accepted, and nobody uses the loop through it")
  func closing() { expectSound(Cases.closing()) }

  @Test("Lanes that are merged with the ring one by one: found")
  func laneByLane() { expectFound(Cases.order(.mergesLaneByLane)) }

  @Test("A sleep without the barrier: found", arguments: [true, false])
  func sleepWithoutBarrier(isKept: Bool) {
    expectFound(Cases.sleep(isKept: isKept, .passesNoBarrier))
  }

  @Test("An end without the barrier, or without waiting for the thread: found")
  func hastyEnd() {
    expectFound(Cases.closing(.passesNoBarrier))
    expectFound(Cases.closing(.ignoresMarks))
  }

  @Test("One order weakened: found")
  func weakened() {
    func expect(_ words: Range<Int>, mattersIn make: () -> Model) {
      expectFound(make(), with: Weakening(kind: .store, words: words, from: .release, to: .relaxed))
      expectFound(make(), with: Weakening(kind: .load, words: words, from: .acquire, to: .relaxed))
    }
    for words in [Cases.laneTail, Cases.laneHead] { expect(words, mattersIn: Cases.oneThread) }
    for words in [Cases.seatLane, Cases.seatMark] { expect(words) { Cases.closing() } }
    let mark = Weakening(kind: .load, words: Cases.ringTail, from: .acquire, to: .relaxed)
    expectFound(Cases.oneThread(), with: mark)
  }
}
