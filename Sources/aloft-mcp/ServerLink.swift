import AloftMCP
import Synchronization

/// A connection to the server program that outlives its processes. When a process ends, the next
/// one gets the same handshake and the same settings, and the calls that may be repeated.
final class ServerLink: Sendable {
  /// What became of a call.
  enum Outcome: Sendable {
    /// The server's message, with `result` or `error`.
    case answer(JSONText)
    /// Why there is none.
    case lost(String)
  }

  struct Call: Sendable {
    let method: String
    let params: JSON?
    /// A second time does no harm.
    let isRepeatable: Bool
    /// Gets the parameters of progress notifications.
    let progress: @Sendable (JSONText) -> Void
    let end: @Sendable (Outcome) -> Void
    fileprivate(set) var isSent = false
    fileprivate(set) var isRepeated = false
    /// When it came, or the server last said something about it.
    fileprivate(set) var lastWord = ContinuousClock.now
  }

  private enum Phase {
    /// No process; the next is started after a pause.
    case down
    /// A process has been sent the handshake with this number.
    case greeting(ServerProcess, Int)
    case ready(ServerProcess)
    case closed
  }

  private struct State {
    var phase = Phase.down
    /// Since when it has been in this phase.
    var since = ContinuousClock.now
    var calls: [Int: Call] = [:]
    var lastNumber = 0
    /// Starts that failed, one after the other.
    var failures = 0
    var lastFailure = "it has not been started yet"
    /// The server's answer to the handshake.
    var greeting: JSONText?
    /// Settings that the next process has to know, by what they set.
    var settings: [String: (method: String, params: JSON?)] = [:]

    var process: ServerProcess? {
      switch phase {
      case .greeting(let process, _), .ready(let process): process
      case .down, .closed: nil
      }
    }
  }

  private let gateway: Gateway
  private let handshake: JSON
  /// Gets the server's requests and those notifications that belong to no call.
  private let output: @Sendable (ServerLink, JSONText) -> Void
  /// Gets the answer to the handshake: once, unless the link is closed before.
  private let greeted: @Sendable (Outcome) -> Void
  /// Called when a process has ended, whose requests need no answer any more.
  private let lost: @Sendable () -> Void
  private let state = Mutex(State())

  /// After this number of failed starts the waiting calls fail.
  private static let failuresMax = 3
  private static let pauseMax = Duration.seconds(10)

  init(
    _ gateway: Gateway, handshake: JSON, output: @escaping @Sendable (ServerLink, JSONText) -> Void,
    greeted: @escaping @Sendable (Outcome) -> Void, lost: @escaping @Sendable () -> Void
  ) {
    self.gateway = gateway
    self.handshake = handshake
    self.output = output
    self.greeted = greeted
    self.lost = lost
  }

  /// Starts the first process.
  func begin() {
    gateway.add(self)
    start(after: .zero)
  }

  var isReady: Bool { if case .ready = state.withLock({ $0.phase }) { true } else { false } }
  var callCount: Int { state.withLock { $0.calls.count } }
  var greeting: JSONText? { state.withLock { $0.greeting } }
  var lastFailure: String { state.withLock { $0.lastFailure } }

  // MARK: From the client

  /// Sends a request, now or when there is a process.
  /// - Parameter make: makes the call from its number, which is its progress token, too.
  /// - Returns: the number.
  @discardableResult
  func call(_ make: (Int) -> Call) -> Int {
    let (number, refused) = state.withLock { state -> (Int, (Call, String)?) in
      state.lastNumber += 1
      let number = state.lastNumber
      var call = make(number)
      if case .closed = state.phase { return (number, (call, "its session has ended")) }
      if case .ready(let process) = state.phase {
        if process.isStuck { return (number, (call, "the server doesn't read its input")) }
        call.isSent = true
        process.write(Self.message(number, call))
      }
      state.calls[number] = call
      return (number, nil)
    }
    if let (call, reason) = refused { call.end(.lost(reason)) }
    return number
  }

  /// The client doesn't want an answer any more.
  func cancel(_ number: Int, reason: String? = nil) {
    state.withLock { state in
      guard let call = state.calls.removeValue(forKey: number), call.isSent else { return }
      Self.cancel(number, reason, &state)
    }
  }

  private static func cancel(_ number: Int, _ reason: String?, _ state: inout State) {
    guard case .ready(let process) = state.phase else { return }
    let params = JSON.members(("requestId", .integer(number)), ("reason", reason?.json))
    process.write(notification("notifications/cancelled", params))
  }

  /// Sends what needs no answer: a notification, or the answer to a request of the server. It is
  /// lost if there is no process.
  func send(_ message: JSON) {
    state.withLock { if case .ready(let process) = $0.phase { process.write(message) } }
  }

  /// Has each process to come sent this request after its handshake, too. Nil for `method` ends
  /// that.
  func keep(_ method: String?, _ params: JSON?, as name: String) {
    state.withLock { $0.settings[name] = method.map { ($0, params) } }
  }

  /// Ends the process and all calls.
  func close() {
    let (process, calls) = state.withLock { state in
      defer {
        state.phase = .closed
        state.calls = [:]
      }
      return (state.process, state.calls.values)
    }
    gateway.remove(self)
    if let process { gateway.launcher.end(process) }
    for call in calls { call.end(.lost("its session has ended")) }
  }

  static func notification(_ method: String, _ params: JSON?) -> JSON {
    .members(("jsonrpc", "2.0"), ("method", method.json), ("params", params))
  }

  private static func message(_ number: Int, _ call: Call) -> JSON {
    request(number, call.method, call.params)
  }

  private static func request(_ number: Int, _ method: String, _ params: JSON?) -> JSON {
    Request.json(id: .integer(number), method, params)
  }
}

// MARK: Processes

extension ServerLink {
  private func start(after pause: Duration) {
    Task {
      if pause > .zero { try await Task.sleep(for: pause) }
      if case .closed = state.withLock({ $0.phase }) { return gateway.remove(self) }
      do { greet(try await gateway.launcher.take()) } catch { failed(nil, "\(error)") }
    }
  }

  private func greet(_ process: ServerProcess) {
    let number = state.withLock { state -> Int? in
      guard case .down = state.phase else { return nil }
      state.lastNumber += 1
      state.phase = .greeting(process, state.lastNumber)
      state.since = .now
      return state.lastNumber
    }
    guard let number else { return gateway.launcher.end(process) }
    process.attach { [weak self, weak process] line in
      if let process { self?.received(line, from: process) }
    } onEnd: { [weak self, weak process] reason in
      if let process { self?.failed(process, reason) }
    }
    // Not before its answer is heard.
    process.write(Self.request(number, "initialize", handshake))
  }

  /// The handshake is answered: the process gets the settings, and then all that waits.
  private func isGreeted(_ process: ServerProcess, _ answer: JSONText) {
    let isFirst = state.withLock { state in
      guard case .greeting(let current, _) = state.phase, current === process else { return false }
      state.phase = .ready(process)
      state.since = .now
      process.write(Self.notification("notifications/initialized", nil))
      for (method, params) in state.settings.values {
        state.lastNumber += 1
        process.write(Self.request(state.lastNumber, method, params))
      }
      for number in state.calls.keys.sorted() {
        guard let call = state.calls[number] else { continue }
        if call.isRepeated { gateway.figures.repeated.add(1, ordering: .relaxed) }
        state.calls[number]?.isSent = true
        state.calls[number]?.lastWord = .now
        process.write(Self.message(number, call))
      }
      defer { state.greeting = answer }
      return state.greeting == nil
    }
    if isFirst { greeted(.answer(answer)) }
  }

  /// A process has ended, or couldn't be started.
  /// - Parameter isLate: it has used all of the time in which it was to start.
  private func failed(_ process: ServerProcess?, _ reason: String, isLate: Bool = false) {
    var pause = Duration.zero
    var given: [(Call, String)] = []
    var (hasFailedToStart, isNoUse) = (false, false)
    let isOurs = state.withLock { state in
      guard state.process === process else { return false }
      if case .closed = state.phase { return false }
      let ran = ContinuousClock.now - state.since
      if case .ready = state.phase, ran > .seconds(5) { state.failures = 0 }
      if case .ready = state.phase {} else { hasFailedToStart = true }
      if state.failures > 0 || hasFailedToStart {
        pause = min(.milliseconds(100) * (1 << min(state.failures, 10)), Self.pauseMax)
      }
      state.failures += 1
      state.lastFailure = reason
      state.phase = .down
      state.since = .now
      isNoUse = hasFailedToStart && (isLate || state.failures >= Self.failuresMax)
      given = Self.giveUp(&state, isNoUse: isNoUse, reason)
      return true
    }
    guard isOurs else { return }
    say("the server has ended: \(reason)")
    gateway.figures.restarts.add(1, ordering: .relaxed)
    for (call, reason) in given { call.end(.lost(reason)) }
    if isNoUse, greeting == nil { greeted(.lost("the server can't be started: \(reason)")) }
    lost()
    start(after: pause)
  }

  /// Takes out the calls that must not be repeated, and marks the others.
  private static func giveUp(
    _ state: inout State, isNoUse: Bool, _ reason: String
  ) -> [(Call, String)] {
    var given: [(Call, String)] = []
    for (number, call) in state.calls {
      if isNoUse {
        given.append((call, "the server can't be started: \(reason)"))
      } else if !call.isSent {
        continue
      } else if call.isRepeatable, !call.isRepeated {
        state.calls[number]?.isRepeated = true
        state.calls[number]?.isSent = false
        continue
      } else {
        let doubt = call.isRepeatable ? "" : " It may have done its work or a part of it."
        given.append((call, "the server ended meanwhile: \(reason).\(doubt)"))
      }
      state.calls[number] = nil
    }
    return given
  }

  /// Ends what has taken too long. Called every now and then.
  func check(_ limits: Gateway.Limits) {
    let now = ContinuousClock.now
    let (late, stuck) = state.withLock { state in
      var late: [(Call, String)] = []
      for (number, call) in state.calls {
        let limit = call.isSent ? limits.silence : limits.start
        guard now - call.lastWord > limit else { continue }
        state.calls[number] = nil
        if call.isSent { Self.cancel(number, "no word for \(limit)", &state) }
        late.append(
          (
            call,
            call.isSent
              ? "the server has said nothing about it for \(limit)"
              : "the server can't be started: \(state.lastFailure)"
          ))
      }
      var stuck: ServerProcess?
      if case .greeting(let process, _) = state.phase, now - state.since > limits.start {
        stuck = process
      }
      return (late, stuck)
    }
    for (call, reason) in late { call.end(.lost(reason)) }
    guard let stuck else { return }
    gateway.launcher.end(stuck)
    failed(stuck, "it has not answered its handshake within \(limits.start)", isLate: true)
  }
}

// MARK: From the server

extension ServerLink {
  private func received(_ line: [UInt8], from process: ServerProcess) {
    let message: JSONText
    do throws(JSONFault) { message = try MendedLine.read(line) } catch {
      return received(broken: line, "\(error)")
    }
    guard message.kind == .object else { return received(broken: line, "it is no object") }
    if let method = message["method"]?.string {
      if message["id"] == nil, method == "notifications/progress" { return progress(message) }
      if method == "ping", let id = message["id"] {
        process.write(["jsonrpc": "2.0", "id": .text(id), "result": [:]])
        return
      }
      return output(self, message)
    }
    // Some servers answer with the number as a string.
    let id = message["id"]
    guard let number = id?.integer ?? id?.string.flatMap({ Int($0) }) else { return }
    let (call, isGreeting) = state.withLock { state in
      if case .greeting(let current, number) = state.phase, current === process {
        return (Call?.none, true)
      }
      return (state.calls.removeValue(forKey: number), false)
    }
    call?.end(.answer(message))
    guard isGreeting else { return }
    if message["result"] != nil { return isGreeted(process, message) }
    // A first handshake that is refused is the client's matter.
    if greeting == nil { return greeted(.answer(message)) }
    gateway.launcher.end(process)
    failed(process, "it has refused its handshake: \(message["error"]?.text ?? "")")
  }

  /// Takes a line that is no message. A call that it seems to answer fails, because no other answer
  /// will come.
  private func received(broken line: [UInt8], _ fault: String) {
    say("the server has written a line that is no message: \(Self.shown(line))")
    let call = MendedLine.request(in: line).flatMap { number in
      state.withLock {
        $0.calls[number]?.isSent == true ? $0.calls.removeValue(forKey: number) : nil
      }
    }
    call?.end(.lost("the server's answer can't be read: \(fault)"))
  }

  private func progress(_ message: JSONText) {
    guard let params = message["params"], let number = params["progressToken"]?.integer else {
      return
    }
    let call = state.withLock { state in
      state.calls[number]?.lastWord = .now
      return state.calls[number]
    }
    call?.progress(params)
  }

  private static func shown(_ line: [UInt8]) -> String {
    let text = String(decoding: line.prefix(200), as: UTF8.self)
    return String(text.unicodeScalars.map { $0.value < 0x20 ? " " : Character($0) })
  }
}
