/// What a flush leaves of the message, alarm or call at hand if its handler doesn't return, because
/// it throws, exceeds its time, or loses its node. Either way, all that was flushed stays.
public enum EntityFlush: Hashable, Sendable {
  /// It counts as handled, so the rest of its work is lost. A repetition of a call with a key fails
  /// as `uncertain`.
  case ending
  /// The handler gets it again, on the flushed state, and with `isResuming`. A call comes again
  /// only if it is repeated with its key.
  case resumable
}

/// The marks of resumable flushes. Each lies where a node that doesn't know it reads it as
/// something harmless, so they need no format version.
extension EntityRecord {
  /// No entity has this name. Its cursor stands for the alarm, whose time is the message's number.
  private static let alarmSender: EntityName = .init(bytes: [0xFF, 0xFF])

  /// The key of the receipt that marks a call. No call has it, because their keys are odd.
  static func flushKey(of key: UInt64) -> UInt64 { key & ~1 }

  /// The senders of whom it remembers a message.
  var senders: [EntityName] {
    cursors.map(\.sender).filter { $0 != Self.alarmSender || !hasFlushedAlarm }
  }

  var hasFlushedAlarm: Bool {
    !cursors.isEmpty && hasFlushed(message: alarmMs, of: Self.alarmSender)
  }

  func hasFlushed(message number: UInt64?, of sender: EntityName) -> Bool {
    cursors.contains { $0.isFlushed && $0.next == number && $0.sender == sender }
  }

  mutating func noteFlush(ofMessage number: UInt64, of sender: EntityName) {
    var cursor: Cursor = self[sender] ?? Cursor(sender: sender)
    if cursor.next != number { cursor.runs = nil }
    (cursor.next, cursor.isFlushed) = (number, true)
    self[sender] = cursor
  }

  mutating func noteFlushOfAlarm() {
    if let alarmMs { noteFlush(ofMessage: alarmMs, of: Self.alarmSender) }
  }

  /// The alarm has ended, or was replaced.
  mutating func forgetFlushOfAlarm() {
    if !cursors.isEmpty { self[Self.alarmSender] = nil }
  }
}
