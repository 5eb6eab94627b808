package import AloftClientCore
import AloftEngine
import AloftSession
import Synchronization

/// A node's copy of a topic's history, for all of its readers. The node is subscribed as long as a
/// reader refers to it.
package final class TopicFeed: @unchecked Sendable {
  // @unchecked: `unsubscribe` is set before the feed is shared, and runs on the home loop.
  private struct WeakGroup { weak var group: ReaderGroup? }

  package let name: String
  package let epoch: UInt64
  package let events = EventFeed(start: 0)
  var unsubscribe: (() -> Void)?
  private let home: EventLoop
  private let groups = Mutex<[ObjectIdentifier: WeakGroup]>([:])

  init(name: String, epoch: UInt64, home: EventLoop) {
    self.name = name
    self.epoch = epoch
    self.home = home
  }

  deinit {
    nonisolated(unsafe) let unsubscribe: (() -> Void)? = unsubscribe
    home.executeUnrefused { unsafe unsubscribe?() }
  }

  /// The readers on that loop.
  func group(on loop: EventLoop) -> ReaderGroup {
    groups.withLock { groups in
      if let known = groups[ObjectIdentifier(loop)]?.group { return known }
      let group = ReaderGroup(self, on: loop)
      groups[ObjectIdentifier(loop)] = WeakGroup(group: group)
      return group
    }
  }

  func append(_ batch: OutboxBatch) {
    guard !batch.events.events.isEmpty else { return }
    events.append(batch.events, keepingFrom: batch.session.firstEvent)
    wakeGroups()
  }

  func end(_ reason: SessionCode) {
    unsubscribe?()
    events.end(reason)
    wakeGroups()
  }

  private func wakeGroups() {
    for group in groups.withLock({ $0.values.compactMap(\.group) }) { group.wake() }
  }
}
