import AloftCluster
import AloftEngine
import Synchronization

/// Passes a list of topics from the node's home loop to the program's, page by page, so that a long
/// list holds neither of them.
final class TopicListing: @unchecked Sendable {
  // @unchecked: `visit` is called on `loop` only.
  typealias Topic = TopicAdministration.Described

  private let loop: EventLoop
  private let visit: (Topic) -> Void
  /// Those that the program hasn't seen yet.
  private let waiting = Mutex<[Topic]>([])
  private let isOver = Atomic<Bool>(false)

  init(on loop: EventLoop, visit: @escaping (Topic) -> Void) {
    (self.loop, self.visit) = (loop, visit)
  }

  /// On the node's home loop.
  func add(_ page: [Topic]) {
    if page.isEmpty { return }
    waiting.withLock { $0 += page }
    loop.executeUnrefused { self.deliver() }
  }

  /// On any thread. No topic is visited after this.
  func end() { isOver.store(true, ordering: .relaxed) }

  /// On `loop`; also before the list's answer, which may have overtaken the last pages.
  func deliver() {
    // The program may destroy its handle within `visit`.
    for topic in waiting.withLock({ exchange(&$0, with: []) })
    where !isOver.load(ordering: .relaxed) {
      visit(topic)
    }
  }
}
