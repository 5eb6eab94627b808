import AloftAtomics
import AloftSystem
import Synchronization

/// Ties the loop of a runtime's nodes to the loops of its program.
///
/// The node's loop is no sibling of those loops: it has no index among them, and gets none of the
/// program's work. It takes part in their shutdown, and it ends first, so that its last answers
/// still reach each callback on the callback's own loop.
package struct NodeLoopTie: ~Copyable {
  /// On a loop of the program: the node's loop, once there is one.
  private let nodeLoop: AtomicLazyReference<EventLoop> = .init()
  /// On the node's loop: the program's loops, until it has ended.
  private let waiting: Locked<[EventLoop]> = .init([])

  /// The loop of the runtime's nodes, or nil if it has had none. Any thread may ask.
  package var loop: EventLoop? { nodeLoop.load() }

  /// Makes `node` the loop for the nodes of `loops`, before it starts. Its lines about limits are
  /// written on the first of them, because the program's log may block.
  package static func tie(_ node: EventLoop, to loops: [EventLoop]) {
    node.tie.waiting.value = loops
    for loop in loops { _ = loop.tie.nodeLoop.storeIfNil(node) }
    node.limits = loops[0].limits.forwarding(by: loops[0])
    node.uncaught = loops[0].uncaught
  }

  /// Whether a loop of the program may stop. If not, it is woken when it may.
  var allowsStop: Bool { loop?.tie.waiting.value.isEmpty ?? true }

  /// Called as the last step of a loop's end.
  func loopEnded() {
    for loop in waiting.withLock({ exchange(&$0, with: []) }) { loop.driver.wake() }
  }
}

extension [EventLoop] {
  /// The loops of a runtime's program, followed by the loop of its nodes if it has one.
  var withNodeLoop: [EventLoop] { self + [first?.tie.loop].compactMap(\.self) }
}
