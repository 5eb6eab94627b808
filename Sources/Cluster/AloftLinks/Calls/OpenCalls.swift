/// The peers' calls of the program that are neither answered, cancelled nor overdue.
///
/// A call is entered only when its handler has returned without an answer, so that one which is
/// answered at once costs no look-up.
package struct OpenCalls {
  private struct Key: Hashable {
    let link: UInt32
    let number: UInt64
  }

  private struct Entry {
    let call: IncomingCall
    let ordinal: UInt64
    let dueMs: UInt64
  }

  /// Lets the caller's own timer come first, so that it sees a time-out and no answer.
  private static let slackMs: UInt64 = 10

  private var entries: [Key: Entry] = [:]
  /// The call whose handler is running, until it is answered.
  private var handled: Key?
  /// No call is overdue before this time.
  private var nextDueMs: UInt64 = .max
  /// How many calls were ever entered.
  package private(set) var entered: UInt64 = 0

  @inline(__always)
  mutating func beginHandling(_ call: IncomingCall) {
    handled = Key(link: call.link, number: call.number)
  }

  /// Returns whether the call is still unanswered.
  @inline(__always)
  mutating func endHandling() -> Bool { handled.take() != nil }

  mutating func enter(_ call: IncomingCall, nowMs: UInt64) {
    entered += 1
    let dueMs: UInt64 = nowMs + UInt64(call.timeout) + Self.slackMs
    let key = Key(link: call.link, number: call.number)
    entries[key] = Entry(call: call, ordinal: entered, dueMs: dueMs)
    nextDueMs = min(nextDueMs, dueMs)
  }

  /// A call was answered or cancelled; returns whether it was open.
  @inline(__always) @discardableResult
  mutating func remove(_ call: IncomingCall) -> Bool {
    let key = Key(link: call.link, number: call.number)
    guard handled == key else { return entries.removeValue(forKey: key) != nil }
    handled = nil
    return true
  }

  mutating func removeAll(ofLink link: UInt32) -> [IncomingCall] {
    removeAll { $0.call.link == link }
  }

  mutating func removeOverdue(nowMs: UInt64) -> [IncomingCall] {
    guard nextDueMs <= nowMs else { return [] }
    return removeAll { $0.dueMs <= nowMs }
  }

  mutating func removeAll() -> [IncomingCall] { removeAll { _ in true } }

  /// The call as it has arrived, because a cancellation doesn't repeat its kind.
  func original(of call: IncomingCall) -> IncomingCall {
    entries[Key(link: call.link, number: call.number)]?.call ?? call
  }

  var isEmpty: Bool { entries.isEmpty }

  package func contains(_ call: IncomingCall) -> Bool {
    let key = Key(link: call.link, number: call.number)
    return handled == key || entries[key] != nil
  }

  /// The calls among the first `ordinal` whose callers still wait.
  package func count(upTo ordinal: UInt64 = .max, nowMs: UInt64) -> Int {
    entries.values.count { $0.ordinal <= ordinal && $0.dueMs > nowMs }
  }

  /// Returns them in the order of their arrival.
  private mutating func removeAll(where isOver: (Entry) -> Bool) -> [IncomingCall] {
    let over: [Entry] = entries.values.filter(isOver).sorted { $0.ordinal < $1.ordinal }
    for entry in over { remove(entry.call) }
    nextDueMs = entries.values.lazy.map(\.dueMs).min() ?? .max
    if entries.isEmpty { entries = [:] }
    return over.map(\.call)
  }
}
