/// Decides when a link's process is started and replaced, and what becomes of its calls. Events
/// come in and actions go out; times are arguments, counted from any fixed instant.
package struct LinkCore {
  package struct Limits: Sendable {
    /// How long a process may take to answer its handshake, and a call may wait for a process.
    var start: Duration
    /// How long a call may take without a message about it.
    var silence: Duration
    /// How long a question to the client may suspend `silence`.
    var question: Duration

    package init(
      start: Duration = .seconds(60), silence: Duration = .seconds(900),
      question: Duration = .seconds(3_600)
    ) {
      self.start = start
      self.silence = silence
      self.question = question
    }
  }

  /// What happens to a call whose process is lost.
  package enum Retry: CaseIterable {
    case never
    case once
    /// A subscription: each process gets it, and it may be silent for ever.
    case always
  }

  package enum Action: Equatable {
    /// Start a process, and send it the handshake.
    case start
    case send(Int, isRetry: Bool)
    /// Tell the process that the call is cancelled.
    case cancel(Int)
    case fail(Int, String)
    case ping
    /// Get rid of the process, which has failed for this reason.
    case discard(String)
    /// The server doesn't start. Only a new call leads to another attempt.
    case giveUp(String)
    /// Finish the process. This is the last action.
    case close
  }

  enum Phase: Equatable {
    case down(restartAt: Duration?)
    case starting
    case ready
    case closed
  }

  private struct Call {
    let retry: Retry
    var lastWord: Duration
    var isSent: Bool = false
    var isRetry: Bool = false
    /// How often a remote server's session has ended before it took the call.
    var handBackCount: Int = 0
    /// It is in flight in a remote session that has been replaced.
    var isDraining: Bool = false
  }

  private static let failuresMax: Int = 3
  private static let pauseMax: Duration = .seconds(1)
  private static let stableAfter: Duration = .seconds(5)
  private static let pingTimeMax: Duration = .seconds(5)

  private let limits: Limits
  private(set) var phase: Phase = .down(restartAt: nil)
  private(set) var since: Duration = .zero
  /// It closes when its calls have ended.
  private(set) var isRetiring: Bool = false
  private var calls: [Int: Call] = [:]
  /// Processes that have failed in a row, and those of them that never became ready.
  private var failures: Int = 0
  private var failedStarts: Int = 0
  private var lastFailure: String = "it has not answered its handshake yet"
  private var pingDeadline: Duration?
  /// A call has timed out, so new ones wait until the process shows that it works.
  private var isSuspect: Bool = false
  private var askedAt: Duration?
  private var actions: ArraySlice<Action> = []

  package init(_ limits: Limits) { self.limits = limits }

  package var isResponsive: Bool { phase == .ready && pingDeadline == nil }

  func wasHandedBack(_ number: Int) -> Bool { calls[number]?.handBackCount ?? 0 > 0 }

  package mutating func nextAction() -> Action? { actions.popFirst() }

  // MARK: From the client

  /// A process is needed.
  mutating func demand(now: Duration) {
    guard phase == .down(restartAt: nil) else { return }
    let attempts: Int = max(failures - 1, failedStarts)
    let pause: Duration = attempts == 0 ? .zero : .milliseconds(100) * (1 << min(attempts, 10))
    phase = .down(restartAt: since + min(pause, Self.pauseMax))
    startIfDue(now)
  }

  package mutating func call(_ number: Int, _ retry: Retry, now: Duration) {
    if phase == .closed { return actions.append(.fail(number, "its session has ended")) }
    let isSent: Bool = phase == .ready && !isSuspect
    calls[number] = Call(retry: retry, lastWord: now, isSent: isSent)
    if isSent { actions.append(.send(number, isRetry: false)) } else { demand(now: now) }
  }

  package mutating func cancel(_ number: Int, now: Duration) {
    guard let call = calls.removeValue(forKey: number), call.isSent else { return }
    actions.append(.cancel(number))
    // Clients give up long before the gateway does. The process may hang all the same.
    if call.retry != .always, !call.isDraining { ping(until: now + limits.silence) }
  }

  package mutating func retire() { isRetiring = true }

  package mutating func close(_ reason: String) {
    guard phase != .closed else { return }
    phase = .closed
    for number in calls.keys.sorted() { fail(number, reason) }
    actions.append(.close)
  }

  // MARK: From the process

  package mutating func greeted(now: Duration) {
    guard phase == .starting else { return }
    (phase, since, failedStarts) = (.ready, now, 0)
    sendWaiting(now)
  }

  /// Takes any response. Returns whether a call has waited for it.
  package mutating func responded(to number: Int, now: Duration) -> Bool {
    let isAwaited: Bool = calls[number]?.isSent == true
    let isOfFormer: Bool = calls[number]?.isDraining == true
    if isAwaited { calls[number] = nil }
    if !isOfFormer { showedLife(now) }
    return isAwaited
  }

  package mutating func progressed(_ number: Int, now: Duration) {
    guard calls[number]?.isSent == true else { return }
    calls[number]?.lastWord = now
    showedLife(now)
  }

  /// The process has asked its client something, or a question has been settled.
  package mutating func questionsChanged(areOpen: Bool, now: Duration) {
    askedAt = areOpen ? now : nil
    for number in Array(calls.keys) { progressed(number, now: now) }
  }

  /// One call to a remote server will get no response. If it hasn't arrived, that session is about
  /// to fail, and the next one gets the call.
  /// - Parameter sessionsMax: how many sessions may get a call that arrives in none.
  package mutating func lost(
    _ number: Int, _ reason: String, mayHaveArrived: Bool, sessionsMax: Int = 2, now: Duration
  ) {
    guard var call = calls[number], call.isSent else { return }
    if !mayHaveArrived,
      call.handBackCount + 1 < sessionsMax
        || call.retry == .always && now - since > Self.stableAfter
    {
      call.isSent = false
      call.handBackCount += 1
    } else if mayHaveArrived, call.retry == .once, !call.isRetry {
      call.isRetry = true
      call.isSent = !call.isDraining
      if call.isSent { actions.append(.send(number, isRetry: true)) }
    } else {
      let isInDoubt: Bool = mayHaveArrived && call.retry == .never
      return fail(number, isInDoubt ? "\(reason). \(Self.doubt)" : reason)
    }
    let isOfFormer: Bool = exchange(&call.isDraining, with: false)
    call.lastWord = now
    calls[number] = call
    guard isOfFormer else { return }
    if phase == .ready, !isSuspect { sendWaiting(now) } else { demand(now: now) }
  }

  /// A call is refused, and its server hasn't acted on it.
  package mutating func refused(_ number: Int, _ reason: String) {
    if calls[number]?.isSent == true { fail(number, reason) }
  }

  /// A remote session takes no more calls. Those in `running` still get their responses from it.
  package mutating func replaced(_ reason: String, running: [Int], now: Duration) {
    guard phase == .ready else { return }
    for number in running where calls[number]?.isSent == true && calls[number]?.retry != .always {
      calls[number]?.isDraining = true
    }
    failed(reason, now: now)
  }

  /// Forgets the calls that wait for a process, and returns them.
  mutating func takeWaiting() -> [Int] {
    let waiting: [Int] = calls.filter { !$0.value.isSent && $0.value.retry != .always }.keys
      .sorted()
    for number in waiting { calls[number] = nil }
    return waiting
  }

  /// Another session has begun at the same remote server, so the failed starts prove nothing.
  mutating func forgetFailedStarts() { failedStarts = 0 }

  /// The process has exited, or is of no more use.
  package mutating func failed(_ reason: String, isFinal: Bool = false, now: Duration) {
    guard phase == .starting || phase == .ready else { return }
    if phase == .ready, now - since > Self.stableAfter { failures = 0 }
    if phase == .starting { failedStarts += 1 }
    failures += 1
    (phase, since, lastFailure) = (.down(restartAt: nil), now, reason)
    (pingDeadline, isSuspect, askedAt) = (nil, false, nil)
    actions.append(.discard(reason))
    if isFinal || failedStarts >= Self.failuresMax {
      for number in calls.keys.sorted() where calls[number]?.isDraining == false {
        fail(number, startFailure)
      }
      return actions.append(.giveUp(startFailure))
    }
    for (number, call) in calls.sorted(by: { $0.key < $1.key })
    where call.isSent && !call.isDraining {
      if call.retry == .always || call.retry == .once && !call.isRetry {
        calls[number] = Call(retry: call.retry, lastWord: now, isRetry: true)
      } else {
        let doubt: String = call.retry == .never ? " \(Self.doubt)" : ""
        fail(number, "the server ended meanwhile: \(reason).\(doubt)")
      }
    }
    // A server that keeps crashing is restarted only for somebody who needs it.
    if !calls.isEmpty || failures <= Self.failuresMax && !isRetiring { demand(now: now) }
  }

  static let doubt: String = "It may have done its work or a part of it."
  /// How the failure of a call begins that has waited for a process in vain.
  static let noStart: String = "the server can't be started"

  // MARK: Time

  package mutating func tick(now: Duration) {
    if isRetiring, calls.values.allSatisfy({ $0.retry == .always }) {
      return close("the server has been replaced")
    }
    if phase == .starting, now - since > limits.start {
      failed("it has not answered its handshake within \(limits.start)", isFinal: true, now: now)
    }
    // A question that has outlived its calls excuses no later one.
    if calls.isEmpty { askedAt = nil }
    let isAsking: Bool = askedAt.map { now - $0 <= limits.question } ?? false
    if let pingDeadline, now > pingDeadline, !isAsking {
      failed("it hung, and answered no ping", now: now)
    }
    let late: [Int: Call] = calls.filter { _, call in
      guard call.isSent else { return !isSuspect && now - call.lastWord > limits.start }
      return !isAsking && call.retry != .always && now - call.lastWord > limits.silence
    }
    for number in late.keys.sorted() { timeOut(number, now) }
    startIfDue(now)
  }

  private mutating func timeOut(_ number: Int, _ now: Duration) {
    guard calls[number]?.isSent == true else { return fail(number, startFailure) }
    let isOfFormer: Bool = calls[number]?.isDraining == true
    actions.append(.cancel(number))
    fail(number, "the server has said nothing about it for \(limits.silence)")
    if isOfFormer { return }
    isSuspect = true
    ping(until: now + min(limits.silence, Self.pingTimeMax))
  }

  // MARK: Steps

  private var startFailure: String { "\(Self.noStart): \(lastFailure)" }

  private mutating func startIfDue(_ now: Duration) {
    guard case .down(let due?) = phase, due <= now else { return }
    (phase, since) = (.starting, now)
    actions.append(.start)
  }

  private mutating func ping(until deadline: Duration) {
    if pingDeadline == nil { actions.append(.ping) }
    pingDeadline = min(pingDeadline ?? deadline, deadline)
  }

  private mutating func showedLife(_ now: Duration) {
    pingDeadline = nil
    guard isSuspect else { return }
    isSuspect = false
    sendWaiting(now)
  }

  private mutating func sendWaiting(_ now: Duration) {
    for (number, call) in calls.sorted(by: { $0.key < $1.key }) where !call.isSent {
      calls[number] = Call(retry: call.retry, lastWord: now, isSent: true, isRetry: call.isRetry)
      calls[number]?.handBackCount = call.handBackCount
      actions.append(.send(number, isRetry: call.isRetry))
    }
  }

  private mutating func fail(_ number: Int, _ reason: String) {
    calls[number] = nil
    actions.append(.fail(number, reason))
  }
}
