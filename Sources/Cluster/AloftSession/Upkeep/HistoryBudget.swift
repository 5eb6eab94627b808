/// How a node's memory for sessions is divided at one moment. The histories of topics get what the
/// rest leaves, so no session is refused because of them.
///
/// They may fill the limit, and give way only once a write has found it full. So a node that starts
/// with much data, or takes it over, drops nothing for that.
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
  private let isShort: Bool
  /// What the records of topics take that can be removed.
  private let spare: Int

  init(_ store: SessionStore) {
    limit = store.limits.memoryBytesMax
    counted = store.countedBytes
    histories = store.histories.bytes
    hasTopics = store.histories.topicCount > 0
    isShort = store.histories.isShort
    spare = store.histories.spareCount * SessionStore.overheadBytes
  }

  /// While memory is short, histories leave an eighth of the limit free, so that writes don't wait.
  private var highWater: Int { limit - limit / 8 }
  /// They keep this much even in a full memory, so that topics still deliver.
  private var floor: Int { limit / 32 }
  /// What no history takes.
  private var fixed: Int { counted - histories }

  /// The bytes that histories have to give up: somewhat more than they are over their budget, so
  /// that this isn't due again at the next publish.
  var excess: Int {
    let over: Int = histories - max(floor, highWater - fixed)
    return isShort && over > 0 ? over + floor / 2 : 0
  }

  /// Whether empty topics have to go, because histories have nothing left to give.
  var isShortOfRecords: Bool { isShort && spare > 0 && fixed > highWater }

  /// Whether so much is free that a shortage is over.
  var isPlentiful: Bool { counted < limit - limit / 4 }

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
