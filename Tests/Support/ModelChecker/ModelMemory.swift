import AloftAtomics

/// The memory of a ``Model``: each operation of an algorithm becomes a step of the running
/// thread, or, where it is plain, a check for races.
package struct ModelMemory: AtomicMemory {
  // Unowned: the model outlives its case, and a fiber that is forgotten must not keep it.
  package unowned(unsafe) let model: Model
  package let origin: Int
  /// A plain word that each atomic operation reads as well. Whoever frees the memory writes it, and
  /// so races with every operation that is not over by then.
  package var life: Int?

  package func advanced(by words: Int) -> ModelMemory {
    ModelMemory(model: model, origin: origin + words, life: life)
  }

  private func touch() { if let life { _ = model.plainRead(life) } }

  package func block(at address: UInt) -> ModelMemory {
    ModelMemory(model: model, origin: Int(bitPattern: address))
  }
  package static var wordStride: UInt { 1 }

  package func read(_ word: Int) -> UInt { model.plainRead(origin + word) }
  package func write(_ word: Int, _ value: UInt) { model.plainWrite(origin + word, value) }

  package func read(_ word: Int, into target: UnsafeMutablePointer<UInt>, count: Int) {
    for i in 0..<count { target[i] = read(word + i) }
  }
  package func write(_ word: Int, from source: UnsafePointer<UInt>, count: Int) {
    for i in 0..<count { write(word + i, source[i]) }
  }

  /// A node's address is its word in the model.
  package func readLink(of node: UInt) -> UInt { model.plainRead(Int(node)) }
  package func writeLink(of node: UInt, to next: UInt) { model.plainWrite(Int(node), next) }

  package func loadOwn(_ word: Int) -> UInt { model.loadOwn(origin + word) }
  package func loadRelaxed(_ word: Int) -> UInt { load(word, .relaxed) }
  package func loadAcquire(_ word: Int) -> UInt { load(word, .acquire) }
  package func loadSequential(_ word: Int) -> UInt { load(word, .sequential) }

  package func storeRelaxed(_ word: Int, _ value: UInt) { store(word, value, .relaxed) }
  package func storeRelease(_ word: Int, _ value: UInt) { store(word, value, .release) }
  package func storeSequential(_ word: Int, _ value: UInt) { store(word, value, .sequential) }

  package func exchangeRelaxed(_ word: Int, _ value: UInt) -> UInt {
    exchange(word, value, .relaxed)
  }
  package func exchangeAcquire(_ word: Int, _ value: UInt) -> UInt {
    exchange(word, value, .acquire)
  }

  package func compareExchangeRelease(_ word: Int, _ expected: UInt, _ desired: UInt) -> UInt {
    compareExchange(word, expected, desired, .release)
  }
  package func compareExchangeSequential(_ word: Int, _ expected: UInt, _ desired: UInt) -> UInt {
    compareExchange(word, expected, desired, .sequential)
  }

  package func fenceSequential() { model.fence(.sequential) }
  package func fenceLight() { if model.hasBarrier { model.fence(.sequential) } }

  // MARK: Any order, for litmus tests

  package func load(_ word: Int, _ order: Operation.Order) -> UInt {
    touch()
    return model.step(Operation(kind: .load, order: order, word: origin + word))
  }
  package func store(_ word: Int, _ value: UInt, _ order: Operation.Order) {
    touch()
    _ = model.step(Operation(kind: .store, order: order, word: origin + word, value: value))
  }
  package func exchange(_ word: Int, _ value: UInt, _ order: Operation.Order) -> UInt {
    touch()
    return model.step(Operation(kind: .exchange, order: order, word: origin + word, value: value))
  }
  package func compareExchange(
    _ word: Int, _ expected: UInt, _ desired: UInt, _ order: Operation.Order
  ) -> UInt {
    touch()
    return model.step(
      Operation(
        kind: .compareExchange, order: order, word: origin + word, value: desired,
        expected: expected))
  }
}
