import AloftAtomics
import ModelChecker
import ModelFibers
import Testing

/// In every execution, a loop that drains a mailbox finds each sender that has found the gate open.
@Suite(.enabled(if: model_fibers_are_usable() != 0))
struct SenderSetModelTests {
  /// Two senders register and check a gate, while its owner closes it and reads the set. A third
  /// loop removes itself from the same word.
  private static func model() -> Model {
    let model = Model(words: 1 + SenderSetCore<ModelMemory>.words)
    let gate = MailboxGateCore(memory: model.memory)
    let senders = SenderSetCore(memory: model.memory.advanced(by: 1))
    model.initial[0] = MailboxGateCore<ModelMemory>.word(generation: 1, capacity: nil, shareLog2: 0)
    model.initial[1] = 1 << 3
    model.retriesMax = 3
    model.thread("owner") {
      _ = gate.close(generation: 1)
      senders.forEachSender { model.record(UInt($0)) }
    }
    for position in [1, 2] {
      model.thread("sender \(position)") {
        senders.insert(position)
        if gate.load().isOpen(1) { model.record(UInt(position)) }
      }
    }
    model.thread("former sender") { senders.remove(3) }
    model.finally { records in
      let missed: [UInt] = (records[1] + records[2]).filter { !records[0].contains($0) }
      return missed.isEmpty ? nil : "the drain doesn't wait for the senders \(missed)"
    }
    return model
  }

  @Test("A sender is in the set, or finds the gate closed")
  func drain() {
    let result = Self.model().explore()
    #expect(result.fault == nil, "\(result)")
    #expect(result.executions > 10)
  }

  @Test("The checker finds the missed sender if the fences are removed")
  func weakened() {
    let model: Model = Self.model()
    model.weakening = Weakening(kind: .fence, words: 0..<1, from: .sequential, to: .relaxed)
    #expect(model.explore().fault != nil)
  }
}
