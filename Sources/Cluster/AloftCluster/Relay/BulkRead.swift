import AloftClientCore
package import AloftSession

/// A linearizable read of many sessions. Those with a copy are answered at once, and the others
/// share requests to the home loop.
package final class BulkRead: @unchecked Sendable {
  // @unchecked: the home loop fills the variables, and the caller's loop then reads them.
  /// Gets a session's place among the IDs, and its state, which is valid until this returns.
  package typealias Answer = (_ place: Int, SessionOutcome, UnsafeRawBufferPointer) -> Void

  /// These bound the home loop's work for one request.
  private static var countMax: Int { 256 }
  private static var bytesMax: Int { 1 << 20 }

  private var places: [Int] = []
  private var ids: [SessionID] = []
  /// By the index in `ids`, with the end of each state in `states`.
  private var found: [(index: Int, outcome: SessionOutcome, end: Int)] = []
  private var states: [UInt8] = []
  /// The indices of those that need a request of their own.
  private var rest: [Int] = []

  /// `answer` is code of the program, and is called once for each ID.
  package static func run(
    _ ids: [SessionID], _ principal: Principal, by relay: SessionRelay, milliseconds: UInt32,
    _ answer: @escaping Answer
  ) {
    var open: BulkRead?
    func send() { unsafe open.take()?.send(principal, by: relay, milliseconds, answer) }
    unsafe relay.readNow(ids, principal) { place, summary, state in
      unsafe answer(place, SessionOutcome(.done, version: summary.version), state)
    } elsewhere: { place in
      let read: BulkRead = open ?? BulkRead()
      open = read
      read.places.append(place)
      read.ids.append(ids[place])
      if read.ids.count == countMax { send() }
    }
    send()
  }

  private func send(
    _ principal: Principal, by relay: SessionRelay, _ milliseconds: UInt32,
    _ answer: @escaping Answer
  ) {
    relay.call(isForProgram: true) { [self] sessions, call in
      read(principal, in: sessions)
      call.finish(SessionOutcome(.done))
    } answer: { [self] outcome, _ in
      if !outcome.isDone { (found, rest) = ([], Array(ids.indices)) }
      unsafe passFound(to: answer)
      for index in rest {
        relay.read(
          ids[index], principal, .linearizable, milliseconds: milliseconds, isForProgram: true
        ) { [place = places[index]] outcome, view in
          unsafe answer(place, outcome, view?.bytes ?? .init(start: nil, count: 0))
        }
      }
    }
  }

  /// On the home loop.
  private func read(_ principal: Principal, in sessions: ClusterSessions) {
    found.reserveCapacity(ids.count)
    unsafe sessions.reader.read(ids, principal) { index, outcome, state in
      guard states.count < Self.bytesMax else { return rest.append(index) }
      unsafe states.append(contentsOf: state)
      found.append((index, outcome, states.count))
    } elsewhere: {
      rest.append($0)
    }
    for (index, outcome, _) in found where outcome.isDone && !ids[index].isLocal {
      sessions.owner.cache(ids[index])
    }
  }

  private func passFound(to answer: Answer) {
    unsafe states.withUnsafeBytes { all in
      var start: Int = 0
      for (index, outcome, end) in found {
        unsafe answer(places[index], outcome, .init(rebasing: all[start..<end]))
        start = end
      }
    }
  }
}
