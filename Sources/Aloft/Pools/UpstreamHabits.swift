internal import AloftSystem

/// What a pool has learned of its protocol: which kinds of ``Exchange`` are complete, although they
/// have more writes than reads. Any thread.
final class UpstreamHabits: @unchecked Sendable {
  // @unchecked: all variables are touched under the lock.

  /// What becomes of a connection whose lease is dropped after such an exchange.
  enum Advice {
    case close
    /// It is kept aside, to see whether an answer comes.
    case wait
    /// It is lent, and the next answer passes a ``LateAnswerFilter``.
    case lendFiltered
    case lend
  }

  private enum Standing {
    /// No answer came while a connection was kept aside. The upstream may just have been slow.
    case quiet
    /// None came before the answer to a later request, either.
    case complete
    case answered
  }

  private static let kindsMax: Int = 1_024
  /// Each new kind keeps a borrower waiting, so there is an end to that. Writes that begin with
  /// arbitrary text, as a log's lines do, reach the second number at once.
  private static let waitsMax: Int = 16
  private static let oneWayWaitsMax: Int = 4

  private let lock: Lock = .init()
  private var standings: [Exchange: Standing] = [:]
  private var quietCount: Int = 0
  private var hasAnswers: Bool = false
  /// Some answer had more messages than its request, so counting can't find a late one.
  private var hasLongAnswers: Bool = false

  func advice(after exchange: Exchange, isFramed: Bool) -> Advice {
    lock.withLock {
      let standing: Standing? = standings[exchange]
      let isRequest: Bool = standings[Exchange(words: exchange.words)] == .answered
      if standing == .answered || isRequest && exchange.reads == 0 { return .close }
      if standing == .complete { return .lend }
      guard hasAnswers else {
        if standing == nil, quietCount < Self.oneWayWaitsMax { return .wait }
        return isFramed ? .lendFiltered : .lend
      }
      guard isFramed, !hasLongAnswers else { return .close }
      if standing == .quiet { return .lendFiltered }
      return quietCount < Self.waitsMax && standings.count < Self.kindsMax ? .wait : .close
    }
  }

  /// No answer has come during a wait. Returns whether that connection may be lent again: not if
  /// this upstream does answer, and has shown no sign of life.
  func noteQuiet(_ exchange: Exchange) -> Bool {
    lock.withLock {
      if standings[exchange] == nil {
        standings[exchange] = .quiet
        quietCount += 1
      }
      return standings[exchange] != .answered && (!hasAnswers || exchange.reads > 0)
    }
  }

  func noteComplete(_ exchange: Exchange) {
    lock.withLock {
      if standings[exchange] == .quiet { standings[exchange] = .complete }
    }
  }

  /// A further message has followed this exchange. That is never unlearned.
  func noteAnswered(_ exchange: Exchange) {
    lock.withLock {
      hasAnswers = true
      guard standings.count < Self.kindsMax || standings[exchange] != nil else { return }
      standings[exchange] = .answered
    }
  }

  func noteLongAnswer() { lock.withLock { hasLongAnswers = true } }
}
