/// What a module of pure logic has decided, until its caller carries it out, in order. Its memory
/// is kept for the actions that follow.
public struct ActionQueue<Action: Sendable>: Sendable {
  @usableFromInline var actions: [Action] = []
  @usableFromInline var taken = 0

  public init() {}

  @inlinable
  public mutating func append(_ action: Action) { actions.append(action) }

  package var isEmpty: Bool { taken == actions.count }

  /// The next action; nil when none is left.
  @inlinable
  public mutating func next() -> Action? {
    guard taken < actions.count else {
      if taken > 0 { actions.removeAll(keepingCapacity: true) }
      taken = 0
      return nil
    }
    // A queue that is never empty would grow for ever.
    if taken >= 1_024, taken * 2 >= actions.count {
      actions.removeFirst(taken)
      taken = 0
    }
    taken += 1
    return actions[taken - 1]
  }
}
