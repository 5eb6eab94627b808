import AloftAtomics

/// Future events of a world, earliest first. Events of the same nanosecond come in an order
/// that depends on the seed.
struct SimAgenda {
  enum Happening {
    case turn(SimDriver, token: UInt64)
    case arrive(SimPipe, bytes: Int)
    case end(SimPipe)
    case reset(SimSocket)
    case connectArrives(SimConnect)
    case connectAnswered(SimSocket, status: Int32)
    case heal(SimLink)
    case call(() -> Void)
  }

  private struct Entry: HeapElement {
    let time: UInt64
    let lot: UInt64
    let number: UInt64
    let happening: Happening

    func precedes(_ other: Entry) -> Bool {
      (time, lot, number) < (other.time, other.lot, other.number)
    }
  }

  private var heap: BinaryHeap<Entry> = .init()
  private var number: UInt64 = 0

  var nextTime: UInt64? { heap.first?.time }

  mutating func add(_ happening: Happening, at time: UInt64, lot: UInt64) {
    number += 1
    heap.insert(Entry(time: time, lot: lot, number: number, happening: happening))
  }

  mutating func popFirst() -> (time: UInt64, happening: Happening)? {
    heap.popFirst().map { ($0.time, $0.happening) }
  }

  mutating func clear() { heap = BinaryHeap() }
}
