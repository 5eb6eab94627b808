import AloftAtomics

/// A model's memory with a fault put in: what an algorithm stores arrives changed, or not at all.
/// So the algorithm itself can be made wrong without being written twice.
package struct FaultyMemory: AtomicMemory {
  /// What becomes of a store or a successful exchange; nil for a store that is lost.
  package typealias Fault = (_ word: Int, _ value: UInt) -> UInt?

  package let real: ModelMemory
  package let fault: Fault

  package init(real: ModelMemory, fault: @escaping Fault) {
    self.real = real
    self.fault = fault
  }

  package func advanced(by words: Int) -> FaultyMemory {
    FaultyMemory(real: real.advanced(by: words), fault: fault)
  }
  package func block(at address: UInt) -> FaultyMemory {
    FaultyMemory(real: real.block(at: address), fault: fault)
  }
  package static var wordStride: UInt { ModelMemory.wordStride }

  private func faulty(_ word: Int, _ value: UInt) -> UInt? { fault(real.origin + word, value) }

  package func read(_ word: Int) -> UInt { real.read(word) }
  package func write(_ word: Int, _ value: UInt) { real.write(word, value) }
  package func read(_ word: Int, into target: UnsafeMutablePointer<UInt>, count: Int) {
    real.read(word, into: target, count: count)
  }
  package func write(_ word: Int, from source: UnsafePointer<UInt>, count: Int) {
    real.write(word, from: source, count: count)
  }
  package func readLink(of node: UInt) -> UInt { real.readLink(of: node) }
  package func writeLink(of node: UInt, to next: UInt) { real.writeLink(of: node, to: next) }
  package func loadOwn(_ word: Int) -> UInt { real.loadOwn(word) }
  package func loadRelaxed(_ word: Int) -> UInt { real.loadRelaxed(word) }
  package func loadAcquire(_ word: Int) -> UInt { real.loadAcquire(word) }
  package func loadSequential(_ word: Int) -> UInt { real.loadSequential(word) }
  package func storeRelaxed(_ word: Int, _ value: UInt) {
    if let value = faulty(word, value) { real.storeRelaxed(word, value) }
  }
  package func storeRelease(_ word: Int, _ value: UInt) {
    if let value = faulty(word, value) { real.storeRelease(word, value) }
  }
  package func storeSequential(_ word: Int, _ value: UInt) {
    if let value = faulty(word, value) { real.storeSequential(word, value) }
  }
  package func exchangeRelaxed(_ word: Int, _ value: UInt) -> UInt {
    real.exchangeRelaxed(word, value)
  }
  package func exchangeAcquire(_ word: Int, _ value: UInt) -> UInt {
    real.exchangeAcquire(word, value)
  }
  package func compareExchangeRelease(_ word: Int, _ expected: UInt, _ desired: UInt) -> UInt {
    real.compareExchangeRelease(word, expected, faulty(word, desired) ?? desired)
  }
  package func compareExchangeSequential(_ word: Int, _ expected: UInt, _ desired: UInt) -> UInt {
    real.compareExchangeSequential(word, expected, faulty(word, desired) ?? desired)
  }
  package func fenceSequential() { real.fenceSequential() }
}
