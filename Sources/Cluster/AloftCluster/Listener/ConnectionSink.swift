import AloftClientCore
import AloftEngine
import AloftMembership
import AloftSession

/// Sends the events of one subscription to a client. They wait in the outbox, and not in the
/// connection.
final class ConnectionSink: OutboxSink {
  /// No further events are sent while this much waits in the connection.
  private static let queuedBytesMax: Int = 256 << 10

  private unowned let listener: ClientListener
  private unowned let connection: ListenerConnection
  /// The client's number for the subscription.
  private let number: UInt32

  init(_ call: ClientCall, at listener: ClientListener) {
    self.listener = listener
    connection = call.connection
    number = call.number
  }

  var limit: OutboxBatch.Limit { .oneMessage }
  var hasRoom: Bool { connection.channel.hasQueuedLess(than: Self.queuedBytesMax) }

  func take(_ batch: OutboxBatch, from first: UInt64) -> UInt64 {
    guard first < batch.end else { return first }
    let events: ArraySlice<[UInt8]> = batch.events.events.suffix(Int(batch.end - first))
    send(events, from: first)
    return batch.end
  }

  /// Before the answer. A frame without events has the epoch in place of their number.
  func tell(epoch: UInt64) { send([], from: epoch) }

  private func send(_ events: ArraySlice<[UInt8]>, from first: UInt64) {
    var frame = ByteWriter(.events, capacity: events.reduce(32) { $0 + 4 + $1.count })
    frame.put(number)
    frame.put(first)
    SessionWire.put(events, &frame)
    listener.statistics.events += UInt64(events.count)
    listener.send(connection, frame.finish())
  }

  func maySkip(to number: UInt64) -> Bool { false }

  func end(_ reason: SessionCode) {
    connection.subscriptions[number] = nil
    var frame = ByteWriter(.ended)
    frame.put(number)
    frame.put(reason.rawValue)
    listener.send(connection, frame.finish())
  }
}
