import AloftAtomics

/// Future events, earliest first; those of the same time in the order in which they were added.
struct SimEvents<Event> {
  private struct Entry: HeapElement {
    let time: UInt64
    let number: UInt64
    let event: Event

    func precedes(_ other: Entry) -> Bool { (time, number) < (other.time, other.number) }
  }

  private var heap: BinaryHeap<Entry> = .init()
  private var number: UInt64 = 0

  var nextTime: UInt64? { heap.first?.time }

  mutating func add(_ event: Event, at time: UInt64) {
    number += 1
    heap.insert(Entry(time: time, number: number, event: event))
  }

  mutating func popFirst() -> (time: UInt64, number: UInt64, event: Event)? {
    heap.popFirst().map { ($0.time, $0.number, $0.event) }
  }
}
