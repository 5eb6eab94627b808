import AloftEngine

/// Counts work on a simulated loop, and the most of it that another job has had to wait for.
final class StepCounter: @unchecked Sendable {
  // @unchecked: a simulation has one thread.
  private(set) var total: Int = 0
  private(set) var largest: Int = 0
  private var current: Int?

  func add(_ count: Int) {
    if current == nil { EventLoop.current?.executeUnrefused { self.current = nil } }
    let sum: Int = (current ?? 0) + count
    current = sum
    largest = max(largest, sum)
    total += count
  }
}
