import AloftAtomics
import Testing

/// The queue gives what an array would, and frees what was taken.
struct FIFOTests {
  @Test("Any mixture of its calls keeps the order", arguments: 0..<8)
  func order(seed: Int) {
    var random = SplitMix64(seed: UInt64(seed))
    var (queue, model): (FIFO<Int>, [Int]) = (FIFO(), [])
    for step in 0..<2_000 {
      switch random.next() % 6 {
      case 0, 1:
        queue.append(step)
        model.append(step)
      case 2: #expect(queue.popFirst() == (model.isEmpty ? nil : model.removeFirst()))
      case 3: #expect(queue.next() == (model.isEmpty ? nil : model.removeFirst()))
      case 4 where !model.isEmpty:
        queue[queue.startIndex] = -step
        model[0] = -step
      default: queue.compact(above: seed)
      }
      #expect(Array(queue) == model && queue.count == model.count && queue.last == model.last)
    }
  }

  @Test("A queue that is never empty doesn't grow")
  func bounded() {
    var (popped, compacted): (FIFO<Int>, FIFO<Int>) = (FIFO([0, 0]), FIFO([0, 0]))
    for step in 0..<1_000 {
      popped.append(step)
      popped.popFirst()
      compacted.append(step)
      compacted.next()
      compacted.compact(above: 8)
      #expect(popped.endIndex <= 4 && compacted.endIndex <= 10)
    }
  }
}
