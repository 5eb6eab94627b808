import AloftAtomics
import Testing

/// A heap gives what a sorted array would.
struct BinaryHeapTests {
  private struct Number: HeapElement {
    let value: Int

    func precedes(_ other: Number) -> Bool { value < other.value }
  }

  @Test(
    "The least element comes first, also among equal ones and after a removal",
    arguments: [0, 1, 2, 3, 10, 200])
  func order(count: Int) {
    var expected: [Int] = (0..<count).map { $0 * 7_919 % 31 }
    var heap: BinaryHeap<Number> = .init(expected.map(Number.init))
    for step in 0..<count {
      expected.append(step * 104_729 % 37)
      heap.insert(Number(value: step * 104_729 % 37))
      expected.sort()
      if step % 3 == 0 { #expect(heap.popFirst()?.value == expected.removeFirst()) }
    }
    expected.removeAll { $0 % 4 == 0 }
    heap.removeAll { $0.value % 4 == 0 }
    #expect(heap.count == expected.count && heap.first?.value == expected.first)
    #expect(expected.map { _ in heap.popFirst()?.value } == expected)
    #expect(heap.popFirst() == nil)
  }
}
