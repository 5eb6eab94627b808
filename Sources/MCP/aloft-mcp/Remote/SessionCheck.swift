import Aloft
import AloftMCP

/// Finds out after an error whether a remote session still works, by asking it something harmless.
/// Servers disown a session with any status and any words.
final class SessionCheck {
  private enum Phase {
    case idle
    case asking(RemoteExchange)
    /// It limits the rate of questions.
    case pausing
  }

  /// Above the ids of the link's own requests.
  static let firstNumber: Int = 1 << 30
  private static let pause: Duration = .seconds(1)
  private static let pingsMax: Int = 2
  private static let responseTime: Duration = .seconds(5)

  private unowned let session: RemoteSession
  private var phase: Phase = .idle
  private var timer: LoopTimer?
  private var lastNumber: Int = SessionCheck.firstNumber
  /// An error has come since the last question was sent.
  private var isDue: Bool = false
  /// The last question has failed as it would in an outage, which a session may survive.
  private var isSuspect: Bool = false
  /// Something says that there is no outage, so such a failure is the session's own.
  private var isDecisive: Bool = false
  /// Checks since a request of the link has last had a result.
  private var streak: Int = 0
  /// Failed calls that wait for the verdict: that of the next question, and of the current one.
  private var held: [RemoteExchange] = []
  private var judged: [RemoteExchange] = []
  /// The question by whose refusal the session has been found to be gone.
  private(set) var proof: RemoteExchange?

  init(of session: RemoteSession) { self.session = session }

  func isAsking(_ exchange: RemoteExchange) -> Bool { exchange.number ?? 0 > Self.firstNumber }

  /// - Parameter exchange: is given back to the session with the verdict.
  func request(holding exchange: RemoteExchange? = nil, isDecisive: Bool = false) {
    if let exchange { held.append(exchange) }
    isDue = true
    self.isDecisive = self.isDecisive || isDecisive
    if case .idle = phase { begin() }
  }

  func requestSucceeded() { streak = 0 }

  /// The server has begun another session.
  func serverAnswers() { if isSuspect { request(isDecisive: true) } }

  /// Ends for good, and returns the calls that have waited.
  func stop() -> [RemoteExchange] {
    timer.take()?.cancel()
    if case .asking(let question) = exchange(&phase, with: .pausing) { session.remove(question) }
    return exchange(&judged, with: []) + exchange(&held, with: [])
  }

  /// - Parameter outcome: nil if no response has come.
  func answered(_ number: Int, with outcome: Call.Outcome?) {
    guard case .asking(let question) = phase, question.number == number else { return }
    timer.take()?.cancel()
    let status: Int? = question.head?.status
    if outcome?.result != nil || status == 402 || status == 429 { return conclude() }
    if outcome == nil, status ?? 500 >= 500, !isDecisive { return conclude(isSuspect: true) }
    // Not all servers know `ping`.
    if question.method == "ping" {
      if case .error(let error) = outcome, error["code"]?.asInteger == -32601 { return conclude() }
      if let list = session.offeredList { return ask(list) }
    }
    proof = question
    session.end(session.endReason(after: question))
  }

  private func begin() {
    isDue = false
    judged = exchange(&held, with: [])
    if session.health.isLimited { return conclude() }
    streak += 1
    // A server may answer `ping` in a session that has had no handshake, and refuse all else.
    let list: String? = streak == Self.pingsMax + 1 ? session.offeredList : nil
    ask(session.isModern ? "server/discover" : list ?? "ping")
  }

  private func ask(_ method: String) {
    lastNumber += 1
    let params: JSON? = session.isModern ? Translation.modern(params: nil) : .none
    let question = session.prepare(Request.json(id: .integer(lastNumber), method, params))
    phase = .asking(question)
    // A server that is silent may be busy with a long call.
    timer = session.client.after(Self.responseTime) { [session] in
      session.remove(question)
      session.check.conclude()
    }
    session.post(question)
  }

  private func conclude(isSuspect: Bool = false) {
    self.isSuspect = isSuspect
    if !isDue { isDecisive = false }
    phase = .pausing
    timer = session.client.after(Self.pause) { [session] in session.check.resume() }
    if isSuspect { session.onDoubt?() }
    for exchange in exchange(&judged, with: []) { session.conclude(exchange) }
  }

  private func resume() {
    (phase, timer) = (.idle, nil)
    if isDue { begin() }
  }
}
