/// Activations that are visited in turn, a few at a time.
struct ActivationRing {
  private(set) var all: [Activation] = []
  /// Those before it have been visited in this round.
  private var place: Int = 0
  /// Those that are appended after a round's end wait for the next. Otherwise a trickle of them
  /// would keep the round going, and the others would never be visited again.
  private(set) var isAtEnd: Bool = true

  var count: Int { all.count }

  mutating func append(_ activation: Activation) { all.append(activation) }

  mutating func rewind() {
    place = 0
    isAtEnd = all.isEmpty
  }

  /// Ends the round.
  mutating func popLast() -> Activation? {
    place = 0
    isAtEnd = true
    return all.popLast()
  }

  /// Nil at the round's end.
  mutating func next() -> Activation? {
    if isAtEnd { return nil }
    place += 1
    isAtEnd = place == all.count
    return all[place - 1]
  }

  /// Removes what `next` has returned. Returns false if the ring has been rewound since.
  mutating func remove(_ visited: Activation) -> Bool {
    guard place > 0, all[place - 1] === visited else { return false }
    place -= 1
    all.swapAt(place, all.count - 1)
    all.removeLast()
    if all.isEmpty { all = [] }
    return true
  }
}
