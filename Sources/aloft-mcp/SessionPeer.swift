import AloftMCP
import Synchronization

/// The client of a session, which has a process of the server to itself.
final class SessionPeer: MessagePeer {
  private struct State {
    var link: ServerLink?
    /// The server's requests that the client has not answered: our numbers, and the server's ids.
    var questions: [Int: JSONText] = [:]
    var lastQuestion = 0
    var isClosed = false
  }

  private let calls: Forwarding
  private let state = Mutex(State())

  init(_ calls: Forwarding) { self.calls = calls }

  func receive(_ request: Request) {
    if request.method == "initialize" { return begin(request) }
    guard let link = state.withLock({ $0.link }) else {
      let error = ProtocolError.invalidRequest("a session begins with 'initialize'")
      if request.id != nil { calls.output(error.answer(to: request.id)) }
      return
    }
    switch request.method {
    // The process got it when it had answered the handshake.
    case "notifications/initialized": return
    case "notifications/cancelled":
      guard let id = request.params?["requestId"] else { return }
      calls.cancel(id.text, reason: request.params?["reason"]?.string)
    case "ping": if let id = request.id { calls.output(Forwarding.answer(id, [:])) }
    default:
      let params = request.params.map(JSON.text)
      guard request.id != nil else {
        return link.send(ServerLink.notification(request.method, params))
      }
      if let setting = request.setting {
        let isUndone = request.method == "resources/unsubscribe"
        link.keep(isUndone ? nil : request.method, params, as: setting)
      }
      calls.send(request, to: link)
    }
  }

  private func begin(_ request: Request) {
    guard let id = request.id, let params = request.params, state.withLock({ $0.link == nil })
    else {
      let error = ProtocolError.invalidRequest("'initialize' is sent once, with parameters")
      return calls.output(error.answer(to: request.id))
    }
    let link = ServerLink(
      calls.gateway, handshake: .text(params), output: { [weak self] in self?.received($1) },
      greeted: { [output = calls.output] outcome in
        switch outcome {
        case .answer(let answer):
          if let result = answer["result"] {
            output(Forwarding.answer(id, .text(result)))
          } else {
            let error = answer["error"]
            output(
              ProtocolError(
                code: error?["code"]?.integer ?? -32603,
                message: error?["message"]?.string ?? "the server gives no reason"
              ).answer(to: id))
          }
        case .lost(let reason): output(ProtocolError(code: -32603, message: reason).answer(to: id))
        }
      }, lost: { [weak self] in self?.questionsAreVoid() })
    let isClosed = state.withLock { state in
      state.link = link
      return state.isClosed
    }
    // Not before it can be found: the client may go on as soon as the server has answered.
    if !isClosed { link.begin() }
  }

  func close() {
    let link = state.withLock { state in
      state.isClosed = true
      return state.link
    }
    link?.close()
  }

  // MARK: From the server

  private func received(_ message: JSONText) {
    let method = message["method"]?.string ?? ""
    var members = message.members.map { (name: $0.name, value: JSON.text($0.value)) }
    if let id = message["id"] {
      let number = state.withLock { state in
        state.lastQuestion += 1
        state.questions[state.lastQuestion] = id
        return state.lastQuestion
      }
      members = members.map { $0.name == "id" ? (name: "id", value: .integer(number)) : $0 }
    } else if method == "notifications/cancelled", let id = message["params"]?["requestId"]?.text {
      let number = state.withLock { state in
        let number = state.questions.first { $0.value.text == id }?.key
        if let number { state.questions[number] = nil }
        return number
      }
      if let number { sayCancelled(number, message["params"]?["reason"]?.string) }
      return
    }
    let isSignal =
      method.hasSuffix("/list_changed") || method == "notifications/resources/updated"
    calls.output(
      ToolMessage(
        isSignal ? .signal : .event, JSON.object(members).bytes,
        for: isSignal ? nil : calls.latest))
  }

  func takeAnswer(_ message: JSONText) {
    let (link, id) = state.withLock { state in
      (state.link, message["id"]?.integer.flatMap { state.questions.removeValue(forKey: $0) })
    }
    guard let id else { return }
    let members = message.members.map { name, value in
      (name: name, value: JSON.text(name == "id" ? id : value))
    }
    link?.send(.object(members))
  }

  /// The process that asked has ended; the next one asks again.
  private func questionsAreVoid() {
    let questions = state.withLock { state in
      defer { state.questions = [:] }
      return state.questions.keys.sorted()
    }
    for number in questions { sayCancelled(number, "the server has been started again") }
  }

  private func sayCancelled(_ number: Int, _ reason: String?) {
    let params = JSON.members(("requestId", .integer(number)), ("reason", reason?.json))
    let message = ServerLink.notification("notifications/cancelled", params)
    calls.output(ToolMessage(.event, message.bytes, for: calls.latest))
  }
}
