import Synchronization

/// Words that found a loop's inbox full, or have to come behind all of it. Any thread pushes, the
/// loop's takes; a node each, so only the rare case pays. Treiber's stack (IBM RJ 5118, 1986),
/// taken whole, which leaves it no ABA problem.
///
/// It doesn't count as empty before what was taken is handed out, or `reopen` is called: whoever
/// has a word in here may not get the next one into the inbox and past it meanwhile.
@safe
final class OverflowStack: Sendable {
  private struct Node {
    let word: UInt
    let isOfSibling: Bool
    var next: UInt
  }

  /// The newest node; 0 when there is none, `taken` while the last ones are being handed out. Both
  /// end the list, for no node has such an address.
  private let head = Atomic<UInt>(0)
  private static let taken: UInt = 1
  private let ofSiblings: Atomic<Int> = .init(0)
  private let ofThreads: Atomic<Int> = .init(0)

  init() {}

  deinit { handOut(take()) { _ in } }

  /// Exact for the loop in its sleep protocol (sequentially consistent), and for a thread with
  /// regard to what it has pushed itself.
  var isEmpty: Bool { head.load(ordering: .sequentiallyConsistent) == 0 }

  /// The words from siblings' send buffers that haven't been handed out.
  var siblingCount: Int { ofSiblings.load(ordering: .relaxed) }
  /// All other such words.
  var threadCount: Int { ofThreads.load(ordering: .relaxed) }

  func push(_ word: UInt, isOfSibling: Bool = false) {
    if isOfSibling {
      ofSiblings.add(1, ordering: .relaxed)
    } else {
      ofThreads.add(1, ordering: .relaxed)
    }
    let node = UnsafeMutablePointer<Node>.allocate(capacity: 1)
    let next: UInt = head.load(ordering: .relaxed)
    unsafe node.initialize(to: Node(word: word, isOfSibling: isOfSibling, next: next))
    while true {
      // Releases the node's contents to the taker's acquiring exchange.
      let (done, seen) = unsafe head.weakCompareExchange(
        expected: node.pointee.next, desired: UInt(bitPattern: node),
        successOrdering: .sequentiallyConsistent, failureOrdering: .relaxed)
      if done { return }
      unsafe node.pointee.next = seen
    }
  }

  /// All words, to be handed out; 0 when there are none. One thread at a time.
  func take() -> UInt {
    guard head.load(ordering: .relaxed) > Self.taken else { return 0 }
    return head.exchange(Self.taken, ordering: .acquiring)
  }

  /// Counts as empty again, unless more has come since `take`. The caller must hand out what it has
  /// taken before it next reads the inbox.
  func reopen() -> Bool {
    head.compareExchange(expected: Self.taken, desired: 0, ordering: .releasing).exchanged
  }

  /// Hands out what was taken, in the order of the pushes.
  func handOut(_ list: UInt, _ body: (UInt) -> Void) {
    guard list != 0 else { return }
    var rest = list
    var reversed: UInt = 0
    var (count, siblingCount): (Int, Int) = (0, 0)
    while rest > Self.taken, let node = unsafe UnsafeMutablePointer<Node>(bitPattern: rest) {
      rest = unsafe node.pointee.next
      unsafe node.pointee.next = reversed
      reversed = UInt(bitPattern: node)
      count += 1
      if unsafe node.pointee.isOfSibling { siblingCount += 1 }
    }
    ofSiblings.subtract(siblingCount, ordering: .relaxed)
    ofThreads.subtract(count - siblingCount, ordering: .relaxed)
    while let node = unsafe UnsafeMutablePointer<Node>(bitPattern: reversed) {
      reversed = unsafe node.pointee.next
      body(unsafe node.pointee.word)
      unsafe node.deallocate()
    }
    // Unless more has come: that is taken next.
    _ = reopen()
  }
}
