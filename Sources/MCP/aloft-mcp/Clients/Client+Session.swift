import AloftMCP

/// The processes that a session has to itself, and their questions to its client.
extension Client {
  func ownLink(to server: Upstream) -> ServerLink? {
    links.last { $0.server === server && $0.takesCalls }
  }

  func sendToOwnProcess(_ call: Call, _ server: Upstream) {
    guard !server.isStateless else { return sendToLink(call, server) }
    let state: SessionState = states[server.name] ?? SessionState()
    states[server.name] = state
    call.lossCount = state.lossCount
    if state.waiting != nil {
      state.waiting?.append(call)
      return
    }
    guard call.method == "tools/call", !state.isRecorded, let cluster = gateway.cluster,
      let sessionID
    else { return sendToLink(call, server) }
    // A later home must know of the call, even if this gateway dies during it.
    state.waiting = [call]
    Task { [self, name = server.name] in
      let result: Result<Bool, any Error>
      do {
        result = .success(try await cluster.noteUse(of: name, in: sessionID, principal))
      } catch { result = .failure(error) }
      gateway.onLoop { self.recordedUse(of: name, result) }
    }
  }

  private func recordedUse(of name: String, _ wasUsed: Result<Bool, any Error>) {
    guard let state = states[name] else { return }
    if case .success(let wasUsed) = wasUsed { state.recorded(isLost: wasUsed && hasMoved) }
    for call in state.waiting.take() ?? [] where !call.isFinished {
      if case .failure(let error) = wasUsed, call.method == "tools/call" {
        let reason: String = (error as? ProtocolError)?.message ?? "\(error)"
        call.finish(.lost("\(reason). \(RemoteSession.notRun)"))
      } else if let server = gateway.servers[name], maySee(server), ownsProcess(of: server) {
        sendToLink(call, server)
      } else {
        call.finish(.lost("the server has been replaced: try again"))
      }
    }
  }

  private func sendToLink(_ call: Call, _ server: Upstream) {
    if let link = ownLink(to: server) { return link.send(call) }
    guard let handshake, !isClosed else {
      return call.finish(.init(.invalidRequest("a session begins with 'initialize'")))
    }
    let link = ServerLink(server, of: principal, handshake: handshake)
    link.state = server.isStateless ? nil : states[server.name]
    link.onMessage = { [self] in received($1, from: $0) }
    link.onListChange = { [self] in listChanged($0) }
    link.onLoss = { [self] link in
      let void: [Int] = questions.filter { $0.value.link === link && !link.holds($0.value.asker) }
        .keys.sorted()
      for number in void { withdraw(number, reason: "the server has been started again") }
      progress.removeLost()
    }
    link.settings = { [self] in
      settings.values.compactMap { setting in
        let params: JSON? = setting.params.map(JSON.text)
        guard target == nil, let uri = params?["uri"]?.asString else {
          return (setting.method, params)
        }
        let own: String? = ResourceNames(of: server, for: self).forServer(uri: uri)
        return own.map { (setting.method, params?.with("uri", $0.json)) }
      }
    }
    links = links.filter { $0.core.phase != .closed } + [link]
    guard call.method == "initialize" else { return link.send(call) }
    link.onGreeting = call.finish
    link.begin()
  }

  func answerQuestion(_ response: JSONText) {
    guard let number = response["id"]?.integer, let question = settle(number) else { return }
    if response["result"]?["task"] == nil { progress.end(number) }
    // A task in the result is the client's own, but the one that it relates to is the server's.
    let result: JSON? = response["result"].map { result in
      JSON.text(result).editing("_meta") { meta in
        taskNames(of: question.link.server)?.forServer(["_meta": meta])["_meta"] ?? meta
      }
    }
    question.link.answer(
      .members(
        ("jsonrpc", "2.0"), ("id", .text(question.id)), ("result", result),
        ("error", response["error"].map(JSON.text))), to: question.asker)
  }

  private func received(_ message: JSONText, from link: ServerLink) {
    let method: String = message["method"]?.string ?? ""
    // A server's requests of `tasks/` are about its client's tasks.
    let names: TaskNames? = method.hasPrefix("tasks/") ? nil : taskNames(of: link.server)
    let named: JSON = JSON.text(message).editing("params") { names?.forClient($0) ?? $0 }
    if let id = message["id"], id.kind != .null {
      guard let number: Int = questionIDs.next() else {
        let reason: String = "the session has no ids left for requests: begin a new one"
        let error = ProtocolError(code: -32603, message: reason)
        return link.answer(error.message(to: id), to: link.speaker)
      }
      questions[number] = (link, link.speaker, id)
      link.questionsChanged(areOpen: true)
      var question: JSON = named.with("id", .integer(number))
      if let token: JSONText = message["params"]?["_meta"]?["progressToken"], token.kind != .null {
        progress.begin(number, token: token, from: link)
        question = question.editing("params") { $0.withMeta("progressToken", .integer(number)) }
      }
      emit(question, for: latestCall(of: link))
    } else if method == "notifications/cancelled" {
      let id: String? = message["params"]?["requestId"]?.text
      let found = questions.first { $0.value.asker === link.speaker && $0.value.id.text == id }
      if let found { withdraw(found.key, reason: message["params"]?["reason"]?.string) }
    } else if method == "notifications/resources/updated", target == nil {
      let resources = ResourceNames(of: link.server, for: self)
      let update: JSON = named.editing("params") { params in
        resources.forClient(resource: params) { settings["resource \($0)"] != nil }
      }
      emit(update, for: nil)
    } else {
      emit(named, for: Self.isSignal(method) ? nil : latestCall(of: link))
    }
  }

  /// What a server says belongs to its latest call, as far as anybody can know.
  private func latestCall(of link: ServerLink) -> String? {
    link.calls.max { $0.key < $1.key }?.value.request?.id?.text
  }

  private func settle(_ number: Int) -> Question? {
    guard let question = questions.removeValue(forKey: number) else { return nil }
    question.link.questionsChanged(areOpen: questions.values.contains { $0.link === question.link })
    return question
  }

  private func withdraw(_ number: Int, reason: String?) {
    guard let question = settle(number) else { return }
    progress.end(number)
    let params: JSON = .members(("requestId", .integer(number)), ("reason", reason?.json))
    emit(.notification("notifications/cancelled", params), for: latestCall(of: question.link))
  }
}
