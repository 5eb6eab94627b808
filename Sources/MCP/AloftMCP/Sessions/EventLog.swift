/// The events of one stream. The newest are kept for clients that lost their connection.
package struct EventLog {
  package struct Event: Sendable {
    /// From 1.
    package let number: Int
    let message: ToolMessage
  }

  /// How far a connected client may be behind, in bytes, before it loses events.
  package static let backlogMax: Int = 4 << 20

  /// Wakes the connection that sends these events; nil without one.
  package var reader: (number: Int, news: Feed<Void>)?
  private(set) var events: [Event] = []
  package private(set) var byteCount = 0
  private(set) var last = 0
  /// The last event that a connection has taken to send it.
  private var taken = 0
  /// The last event that was written to a client.
  private(set) var sent = 0

  /// The connection has to end once it has sent these events. The client comes back.
  var isPaused = false

  package init() {}

  /// Nothing follows: the request is answered.
  var isFinished: Bool { events.last?.message.isAnswer ?? false }

  /// Adds an event, and trims the log.
  ///
  /// A signal takes the place of an earlier one that says the same, and is left out while that one
  /// still waits. So a client that is away costs the same after one change and after thousands.
  package mutating func append(_ message: ToolMessage, bytesMax: Int) {
    if message.kind == .signal,
      let place = events.lastIndex(where: { message.isSaid(by: $0.message) })
    {
      if events[place].number > taken { return }
      byteCount -= message.bytes.count
      events.remove(at: place)
    }
    last += 1
    events.append(Event(number: last, message: message))
    byteCount += message.bytes.count
    trim(to: bytesMax)
    reader?.news.send(())
  }

  /// Above `bytesMax` the older half is dropped; a client that comes back for it goes on with the
  /// oldest event that is left. The newest event stays, whatever its size, and so does the backlog
  /// of an open connection.
  mutating func trim(to bytesMax: Int) {
    guard byteCount > bytesMax, let newest: Event = events.last else { return }
    let keepsBacklog: Bool =
      reader != nil && byteCount - newest.message.bytes.count - bytesMax <= Self.backlogMax
    var dropped: Int = 0
    while byteCount > bytesMax / 2, dropped < events.count - 1 {
      if keepsBacklog, events[dropped].number > taken { break }
      byteCount -= events[dropped].message.bytes.count
      dropped += 1
    }
    events.removeFirst(dropped)
  }

  /// The events behind `number`.
  package func events(after number: Int) -> ArraySlice<Event> {
    var (low, high) = (0, events.count)
    while low < high {
      let middle = (low + high) / 2
      if events[middle].number <= number { low = middle + 1 } else { high = middle }
    }
    return events[low...]
  }

  /// A connection sends all that there is.
  package mutating func take() { taken = last }

  mutating func sent(through number: Int) { sent = max(sent, number) }
}
