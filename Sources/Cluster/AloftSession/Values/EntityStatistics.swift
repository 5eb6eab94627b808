/// What a node's entities have done since its start, for the metrics.
package struct EntityStatistics: Hashable, Sendable {
  /// How a call has ended. The raw value is a metric's label.
  package enum Outcome: String, CaseIterable, Sendable {
    case done, thrown, busy, unavailable, uncertain, unsaved, invalid, cancelled
  }

  /// The entities in this node's memory at present.
  package var active: Int = 0
  /// The calls that were made at this node.
  package var calls: [Outcome: UInt64] = [:]
  /// Runs of alarms that have thrown, were cut off or lost, or couldn't save.
  package var alarmFailures: UInt64 = 0
  /// How long the oldest alarm that hasn't ended has been due.
  package var alarmDelayMs: UInt64 = 0
  /// The messages that this node's entities have handled.
  package var messages: UInt64 = 0
  /// Runs of messages that have thrown, were cut off or lost, or couldn't save.
  package var messageFailures: UInt64 = 0
  /// How long the oldest message in the outboxes of this node's entities has been due.
  package var messageDelayMs: UInt64 = 0

  /// Nothing so far.
  package init() {}
}
