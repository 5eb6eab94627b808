import AloftAtomics
import AloftSession

/// Writes of one session: a number of them are under way at a time, and the others wait.
final class ClientTurns {
  var underWay = 0
  /// When the last of those began.
  var beganAt: UInt64 = 0
  var waiting = TurnQueue<ClientRequest>()
  /// Of the writes that had to wait, until their answers.
  var backlog = Backlog()

  /// Fewer may wait only because others overload the cluster.
  var isFilled: Bool { backlog.count > 8 }
}

extension ClientRequest: Turn {}
