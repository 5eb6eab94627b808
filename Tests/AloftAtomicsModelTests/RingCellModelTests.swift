import AloftAtomics
import ModelChecker
import ModelFibers
import Testing

/// Data in cells beside a ring, in every execution of small cases: no cell is written while it is
/// read, also when there are fewer cells than slots.
@Suite(.enabled(if: model_fibers_are_usable() != 0))
struct RingCellModelTests {
  /// Two producers push an item each through one cell.
  private static func model(capacity: Int, spare: Int) -> Model {
    let cell: Int = RingCases.MPSC.words(capacity: capacity)
    let model = Model(words: cell + 1)
    let ring = RingCases.MPSC(memory: model.memory, capacity: capacity)
    for item: UInt in [1, 2] {
      model.thread("producer \(item)") { [unowned model] in
        _ = model.attempt { () -> Int? in
          ring.push(item, leavingFree: spare) { _ in model.memory.write(cell, item * 10) } ? 1 : nil
        }
      }
    }
    let incoming = ModelBuffer([0])
    model.thread("consumer") { [unowned model] in
      for _ in 0..<2 {
        _ = model.attempt { () -> Int? in
          let count: Int = ring.pop(into: incoming.start, limit: 1) { item, _ in
            item + model.memory.read(cell)
          }
          return count == 0 ? nil : count
        }
        model.record(incoming.start[0])
      }
    }
    model.finally { $0[2].sorted() == [11, 22] ? nil : "consumed \($0[2])" }
    return model
  }

  @Test("Each item comes with its own data", arguments: [1, 2])
  func cells(capacity: Int) {
    #expect(Self.model(capacity: capacity, spare: capacity - 1).explore().fault == nil)
  }

  @Test("More items than cells: found")
  func overrun() { #expect(Self.model(capacity: 2, spare: 0).explore().fault != nil) }

  @Test(
    "One order weakened: found",
    arguments: [
      Weakening(kind: .store, words: RingCases.slots, from: .release, to: .relaxed),
      Weakening(kind: .load, words: RingCases.slots, from: .acquire, to: .relaxed),
      Weakening(kind: .store, words: RingCases.head, from: .release, to: .relaxed),
      Weakening(kind: .load, words: RingCases.head, from: .acquire, to: .relaxed),
    ])
  func weakened(weakening: Weakening) {
    let model: Model = Self.model(capacity: 2, spare: 1)
    model.weakening = weakening
    #expect(model.explore().fault != nil)
  }
}
