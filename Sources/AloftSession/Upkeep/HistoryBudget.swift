/// How a node's memory for sessions is divided at one moment. The histories of topics get what the
/// rest leaves, so no session is refused because of them.
struct HistoryBudget {
  /// What a write needs memory for: `topic` is a new one, or the growth of its state.
  enum Need { case session, topic, events }

  enum Verdict {
    case accept
    /// It fits when histories have given way.
    case wait
    case refuse
  }

  private let limit: Int
  private let counted: Int
  private let histories: Int
  private let hasTopics: Bool
  /// What the records of topics take that can be removed.
  private let spare: Int

  init(_ store: SessionStore) {
    limit = store.limits.memoryBytesMax
    counted = store.countedBytes
    histories = store.histories.bytes
    hasTopics = store.histories.topicCount > 0
    spare =
      store.histories.spareCount * (SessionStore.overheadBytes + HistoryTable.topicOverheadBytes)
  }

  /// Histories leave an eighth of the limit free, for new sessions and the copies of readers.
  private var highWater: Int { limit - limit / 8 }
  /// They keep this much even in a full memory, so that topics still deliver.
  private var floor: Int { limit / 32 }
  /// What no history takes.
  private var fixed: Int { counted - histories }

  /// The bytes that histories have to give up: somewhat more than they are over their budget, so
  /// that this isn't due again at the next publish.
  var excess: Int {
    let over: Int = histories - max(floor, highWater - fixed)
    return over > 0 ? over + floor / 2 : 0
  }

  /// Whether empty topics have to go, because histories have nothing left to give.
  var isShortOfRecords: Bool { spare > 0 && fixed > highWater }

  /// Judges a write that would exceed the limit with all that is in flight. Memory is over the
  /// limit until histories have given way, and only events have to wait for that.
  func admit(_ need: Need, growth: Int, inFlight: Int) -> Verdict {
    guard hasTopics else { return .refuse }
    if need == .events {
      guard fixed - spare - limit <= floor else { return .refuse }
      return histories + inFlight > 2 * floor ? .wait : .accept
    }
    let needed: Int = fixed + growth - (need == .session ? spare : 0)
    guard needed <= limit else { return .refuse }
    // What is in flight may be events, which leave room after all.
    return needed + inFlight > limit ? .wait : .accept
  }
}
