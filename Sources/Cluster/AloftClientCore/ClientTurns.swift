import AloftAtomics

/// Writes of one session: a number of them are under way at a time, and the others wait.
final class ClientTurns {
  var underWay = 0
  var waiting = TurnQueue<ClientRequest>()
}

extension ClientRequest: Turn {}
