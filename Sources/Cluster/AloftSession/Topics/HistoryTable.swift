internal import AloftMembership

/// The histories of all sessions, and what those of topics take.
package struct HistoryTable {
  /// What a topic takes beside a session's overhead.
  static let topicOverheadBytes: Int = 256

  private var histories: RecordTable<EventHistory?> = .init(blank: nil)
  private var count: Int = 0
  /// The number of topics, with those that were closed a moment ago.
  package private(set) var topicCount: Int = 0
  /// What the events of topics and their keys count for. All of it can give way.
  package private(set) var bytes: Int = 0
  /// The bytes of the topics' states.
  private(set) var stateBytes: Int = 0
  /// The number of topics that lose nothing but their epoch if they are removed once they are
  /// empty.
  private(set) var spareCount: Int = 0
  /// The topics that have events, by the version of the oldest one.
  var byAge: RecordHeap = .init()
  /// When each topic has events to drop for their age, in seconds of the cluster's clock.
  var aging: DueTable = .init()
  /// Grows whenever an owner has dropped events.
  var trims: UInt64 = 0
  /// Whether a write has found the memory full, here or at another owner. Until then no history
  /// gives way. Only owners' proposals depend on it, so nodes may differ.
  var isShort: Bool = false

  @inline(__always)
  subscript(number: UInt32) -> EventHistory? { count == 0 ? nil : histories[number] }

  func isTopic(_ number: UInt32) -> Bool { self[number]?.topic != nil }

  mutating func make(_ number: UInt32) -> EventHistory {
    if let known: EventHistory = self[number] { return known }
    let history = EventHistory()
    histories[number] = history
    count += 1
    return history
  }

  mutating func makeTopic(_ number: UInt32, ageSeconds: UInt32) {
    let history: EventHistory = make(number)
    assert(history.topic == nil, "a topic begins twice")
    history.topic = EventHistory.Topic(ageSeconds: ageSeconds)
    topicCount += 1
  }

  mutating func remove(_ number: UInt32) {
    guard let history: EventHistory = self[number] else { return }
    if history.topic != nil {
      note(history, of: number, bytes: 0, stateBytes: 0, isSpare: false)
      aging.set(number, to: nil)
      topicCount -= 1
    }
    histories.reset(number)
    count -= 1
  }

  /// A topic may have changed.
  mutating func note(
    _ history: EventHistory, of number: UInt32, bytes size: Int, stateBytes state: Int,
    isSpare: Bool
  ) {
    stateBytes += state - exchange(&history.stateBytes, with: state)
    bytes += size - exchange(&history.countedBytes, with: size)
    if exchange(&history.isSpare, with: isSpare) != isSpare { spareCount += isSpare ? 1 : -1 }
    byAge.set(number, key: size == 0 ? nil : history.keys.entries.first?.version ?? 0)
    aging.set(number, to: history.agesAt)
    assert(bytes >= 0 && spareCount >= 0)
  }

  mutating func move(_ old: UInt32, to new: UInt32) {
    histories.move(old, to: new)
    byAge.move(old, to: new)
    aging.move(old, to: new)
  }

  mutating func trim(above last: UInt32) {
    histories.trim(above: last)
    byAge.trim(above: last)
    aging.trim(above: last)
  }
}
