import AloftMCP

/// Lists at the merged endpoint.
extension Client {
  func listVariant(of server: Upstream) -> ListVariant {
    let isOwn: Bool = ownsProcess(of: server)
    let isModern: Bool = !isOwn && server.profile?.isModern == true
    // Translation passes no capabilities on.
    var capabilities: JSON?
    if isOwn { capabilities = handshake?["capabilities"] }
    if isModern, !isSession { capabilities = statelessMeta?[Meta.capabilities].map(JSON.text) }
    return server.lists.variant(
      isModern: isModern, capabilities: capabilities, principal: principal)
  }

  /// Answers a call with the entries of all these servers, as one page.
  func list(_ kind: ListKind, of servers: [Upstream], for call: Call) {
    let began: Duration = gateway.now
    var listings: [Listing?] = servers.map { _ in nil }
    var remaining: Int = servers.count + 1
    func done() {
      remaining -= 1
      guard remaining == 0, !call.isFinished else { return }
      // A reload may have come in between.
      let entries: [JSON] = zip(servers, listings).filter { maySee($0.0) }.flatMap {
        present($1?.entries ?? [], kind, of: $0, isModern: call.isModern)
      }
      let result: JSON = [kind.rawValue: .array(entries)]
      let modern: JSON = Translation.modern(result, from: Translation.identity, isCacheable: true)
      call.finish(.result(call.isModern ? modern : result))
    }
    for (index, server) in servers.enumerated() {
      fetch(kind, of: server, for: call) { [self] listing in
        listings[index] = listing
        let record = CallRecord(
          principal: principal, server: server.name, method: call.method, tool: nil,
          status: listing == nil ? .lost : .ok, duration: gateway.now - began)
        gateway.options.callLog.write(record, call.request)
        done()
      }
    }
    done()
  }

  /// Asks the process that takes the client's calls if that runs already, and else the cache.
  private func fetch(
    _ kind: ListKind, of server: Upstream, for call: Call, completion: @escaping (Listing?) -> Void
  ) {
    let key = LiveList.Key(kind: kind, variant: listVariant(of: server))
    func prepared(_ page: Call) -> Call {
      page.principal = principal
      page.emit = call.emit
      gateway.metrics.calls += 1
      return page
    }
    if ownsProcess(of: server) {
      if let link = ownLink(to: server), link.core.phase == .ready {
        return link.lists.list(key, of: server).fetch(
          for: call, send: { link.send(prepared($0)) },
          announce: { self.listChanged(kind.capability) }, completion: completion)
      }
    } else if let pool = server.isShared
      ? server.pool(of: principal) : server.runningPool(of: principal)
    {
      if isSession { pool.watchLists() }
      return pool.lists.list(key, of: server).fetch(
        for: call, send: { pool.send(prepared($0)) },
        announce: { server.announce(kind) { server.runningPool(of: $0.principal) === pool } },
        completion: completion)
    }
    if kind == .tasks { return completion(Listing()) }
    if server.isShared { return completion(server.lists.known(kind, key.variant)) }
    server.lists.fetch(kind, key.variant, for: principal, completion: completion)
  }

  /// The entries that the client may see, under the names that lead back to their server.
  private func present(_ all: [JSON], _ kind: ListKind, of server: Upstream, isModern: Bool)
    -> [JSON]
  {
    if kind == .tasks { return all.map(TaskNames(of: server).forClient) }
    let page: JSON = [kind.rawValue: .array(all)]
    let allowed: JSON = gateway.team.filter(page, of: server.name, for: principal)
    let names = ResourceNames(of: server, for: self)
    let prefix: String = server.name + MergedCall.separator
    return (allowed[kind.rawValue]?.asElements ?? []).map { entry in
      var entry: JSON = entry.editing("name") { .string(prefix + ($0.asString ?? "")) }
      // Only the modern revision has results that are no objects.
      if !isModern, let schema = entry["outputSchema"], schema["type"]?.asString != "object" {
        entry = entry.with("outputSchema", nil)
      }
      return names.forClient(entry: entry, of: kind)
    }
  }
}
