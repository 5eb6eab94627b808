import AloftMCP

/// The processes of a server that take one principal's stateless calls; with `--share`, everybody's
/// calls. They speak the newest era that the server knows.
final class ProcessPool {
  private let server: Upstream
  private let owner: String?
  let isModern: Bool
  private var links: [ServerLink] = []
  /// The gateway's own subscriptions, by the index of their link.
  private var watches: [Int: Call] = [:]
  /// For the merged endpoint.
  var lists: [LiveList.Key: LiveList] = [:]

  /// Those whose calls it has had; two stand for any more.
  private var principals: Set<String?> = []

  init(_ server: Upstream, of owner: String?) {
    self.server = server
    self.owner = owner
    isModern = server.profile?.isModern == true
    for _ in 0..<server.processCount {
      let link = ServerLink(server, of: owner, handshake: isModern ? .none : Translation.handshake)
      link.onMessage = { [self] in received($1, from: $0) }
      link.onListChange = { [self] in listChanged($0) }
      links.append(link)
      link.begin()
    }
  }

  var takesCalls: Bool { links.allSatisfy(\.takesCalls) }

  /// Nil while a client has a call.
  var idleSince: Duration? {
    let isBusy: Bool = links.contains { $0.calls.values.contains { $0.request != nil } }
    return isBusy ? nil : links.map(\.lastUse).max()
  }

  func retire() {
    for link in links { link.retire() }
    watches = [:]
  }

  /// The server speaks another revision now, so a call that needs a new process goes to the pool
  /// that has taken this one's place.
  func handOver() {
    for link in links {
      link.retire { [server] call in
        guard !server.isRetired, let pool = server.pool(of: call.principal) else {
          return call.finish(.lost("the server has been replaced: try again"))
        }
        call.params = call.untranslated
        pool.send(call)
      }
    }
    watches = [:]
  }

  func send(_ call: Call) {
    call.untranslated = call.params
    if principals.count < 2 { principals.insert(call.principal) }
    if isModern, !call.isModern { Translation.upgrade(call) }
    if !isModern, call.isModern {
      Translation.downgrade(call, serverInfo: server.profile?.greeting["serverInfo"])
    }
    let node: Int = server.gateway.nodeNumber
    guard isModern, call.isModern, links.count > 1 || node != 0 else {
      return links[leastBusy].send(call)
    }
    let wanted: Int? = Affinity(params: call.params)?.process
    let index: Int = wanted.flatMap { links.indices.contains($0) ? $0 : nil } ?? leastBusy
    Affinity(node: node, process: index).apply(to: call)
    links[index].send(call)
  }

  private var leastBusy: Int {
    func load(_ index: Int) -> (Int, Int) {
      (links[index].core.isResponsive ? 0 : 1, links[index].calls.count)
    }
    return links.indices.min { load($0) < load($1) } ?? 0
  }

  /// For legacy clients: a modern process reports changed lists only to a subscriber.
  func watchLists() {
    guard isModern else { return }
    for (index, link) in links.enumerated() where watches[index] == nil {
      let filter: JSON = .object(Translation.lists.map { ("\($0)ListChanged", true) })
      let params: JSON = Translation.modern(params: ["notifications": filter])
      let watch = Call("subscriptions/listen", params) { [weak self] outcome in
        if case .lost = outcome { self?.watches[index] = nil }
      }
      watch.emit = { [weak self] in self?.notified($0["method"]?.asString) }
      watch.retry = .always
      watches[index] = watch
      link.send(watch)
    }
  }

  private func received(_ message: JSONText, from link: ServerLink) {
    let method: String = message["method"]?.string ?? ""
    // It has been told that nobody can be asked.
    if let id = message["id"] {
      return link.answer(ProtocolError.noMethod(method).message(to: id), to: link.speaker)
    }
    if method.hasSuffix("/list_changed") { return notified(method) }
    // The message doesn't name its call. That may be another principal's, and have ended long ago.
    guard principals.count == 1 else { return }
    let calls: [Int: Call] = link.calls.filter { !$0.value.isSubscription }
    let asking: [Int: Call] = calls.filter { $0.value.request?.meta?[Meta.logLevel] != nil }
    let candidates: [Int: Call] =
      asking.isEmpty && isModern ? calls.filter(\.value.isModern) : asking
    candidates.max { $0.key < $1.key }?.value.emit(.text(message))
  }

  private func notified(_ method: String?) {
    for list in Translation.lists where method == "notifications/\(list)/list_changed" {
      listChanged(list)
    }
  }

  private func listChanged(_ list: String) {
    for client in server.gateway.listeners.values where owner == nil || client.principal == owner {
      client.poolChanged(list, of: server)
    }
  }
}
