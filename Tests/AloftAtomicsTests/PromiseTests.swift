// Whoever waits for a promise gets one value: the first, or, when nobody is left who could give
// one, the one that says so.
import AloftAtomics
import Dispatch
import Synchronization
import Testing

@Suite struct PromiseTests {
  /// What the receiver got.
  private final class Received: Sendable {
    private let list = Mutex<[Int]>([])
    var values: [Int] { list.withLock { $0 } }
    func add(_ value: Int) { list.withLock { $0.append(value) } }
  }

  @Test("The first value counts, and the end of the promise adds none")
  func first() {
    let received = Received()
    do {
      let promise = Promise(ended: -1) { received.add($0) }
      #expect(!promise.isCompleted)
      promise.complete(1)
      #expect(promise.isCompleted)
      promise.complete(2)
    }
    #expect(received.values == [1])
  }

  @Test("Released without a value, it says that all has ended")
  func released() {
    let received = Received()
    do { _ = Promise(ended: -1) { received.add($0) } }
    #expect(received.values == [-1])
  }

  @Test("One that was withdrawn says nothing, and lets go of its receiver at once")
  func withdrawn() {
    let received = Received()
    weak var held: Received?
    let promise: Promise<Int>
    do {
      let receiver = Received()
      held = receiver
      promise = Promise(ended: -1) { value in
        receiver.add(value)
        received.add(value)
      }
    }
    #expect(held != nil)
    promise.withdraw()
    #expect(held == nil)
    promise.complete(1)
    #expect(received.values.isEmpty)
  }

  @Test("Of threads that complete it at the same time one succeeds")
  func contended() {
    for _ in 0..<50 {
      let received = Received()
      let promise = Promise(ended: -1) { received.add($0) }
      runThreads((1...3).map { value in { promise.complete(value) } })
      #expect(received.values.count == 1 && received.values != [-1])
    }
  }

  @Test("A task goes on with the value, or when the promise is released")
  func task() async {
    let now = await Promise.value(ended: -1) { $0.complete(1) }
    #expect(now == 1)
    let later = await Promise.value(ended: -1) { promise in Task { promise.complete(2) } }
    #expect(later == 2)
    let never = await Promise.value(ended: -1) { promise in Task { _ = promise } }
    #expect(never == -1)
  }

  @Test("A value that comes before its task has suspended is no race for ThreadSanitizer")
  func early() async {
    final class Flag: Sendable { let isSet: Atomic<Bool> = Atomic(false) }
    let completed = Flag()
    let outcome: Outcome<Int>? = await Promise.value(ended: nil) { promise in
      DispatchQueue(label: "completes").async {
        promise.complete(Outcome(7))
        completed.isSet.store(true, ordering: .relaxed)
      }
      // Relaxed, so that only the promise orders the two threads.
      let deadline: ContinuousClock.Instant = .now + .seconds(20)
      while !completed.isSet.load(ordering: .relaxed), .now < deadline {}
    }
    #expect(outcome?.value == 7)
  }
}
