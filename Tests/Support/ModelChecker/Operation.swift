/// One visible step that a thread of a model is about to take.
package struct Operation {
  package enum Kind: UInt8 {
    case load, store, exchange, compareExchange, fence
    /// Raises an event counter, as a write to an eventfd does.
    case wake
    /// Waits until the counter isn't 0 and takes it, as a loop does that sleeps on an eventfd.
    case sleep
    /// Would try again what just failed, and again until others have moved on.
    case giveUp
  }

  package enum Order: UInt8, Comparable {
    case relaxed, acquire, release, acquireRelease, sequential

    package var acquires: Bool { self == .acquire || self >= .acquireRelease }
    package var releases: Bool { self >= .release }

    package static func < (left: Order, right: Order) -> Bool { left.rawValue < right.rawValue }
  }

  package var kind: Kind
  package var order: Order
  package var word: Int
  package var value: UInt = 0
  package var expected: UInt = 0
}

/// A seeded fault: one operation on some words gets a weaker order than the algorithm asked for.
package struct Weakening {
  package var kind: Operation.Kind
  package var words: Range<Int>
  package var from: Operation.Order
  package var to: Operation.Order

  package init(kind: Operation.Kind, words: Range<Int>, from: Operation.Order, to: Operation.Order)
  {
    self.kind = kind
    self.words = words
    self.from = from
    self.to = to
  }

  package func order(for operation: Operation) -> Operation.Order {
    operation.kind == kind && operation.order == from && words.contains(operation.word)
      ? to : operation.order
  }
}

/// What the checker found: the first execution that goes wrong.
package enum Fault: Equatable {
  case race(String)
  case deadlock(String)
  case failure(String)
  /// The model itself was too small for the case, or the case has no end.
  case limit(String)
}
