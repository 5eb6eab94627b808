import AloftMCP

/// Reads lists from a process that serves no client, and again when it says that they have changed.
final class ListReader {
  private let link: ServerLink
  private let variant: ListVariant
  private let onList: (ListKind, ListRequest.Outcome) -> Void
  let offered: [ListKind]
  /// The lists that are being read, and since when.
  private(set) var pending: [ListKind: Duration] = [:]
  /// Those that ``readChanged()`` will read.
  private var changed: Set<ListKind> = []

  /// Takes a link whose process has just answered its handshake with `greeting`.
  init(
    _ link: ServerLink, _ variant: ListVariant, greeting: JSON,
    onList: @escaping (ListKind, ListRequest.Outcome) -> Void
  ) {
    assert(link.isProbe && link.isModern == variant.isModern)
    self.link = link
    self.variant = variant
    self.onList = onList
    offered = ListKind.cached.filter { greeting["capabilities"]?[$0.capability] != nil }
    link.onLoss = { $0.close("its process has ended") }
    link.onMessage = { [weak self] in self?.received($1) }
  }

  /// Tools come first, because some servers crash on a method that they don't know.
  func readAll(completion: @escaping () -> Void = {}) {
    read(.tools) { [self] in
      guard link.server.gateway.options.isMerged else { return completion() }
      let others: [ListKind] = ListKind.cached.filter { $0 != .tools }
      var remaining: Int = others.count
      for kind in others {
        read(kind) {
          remaining -= 1
          if remaining == 0 { completion() }
        }
      }
    }
  }

  func invalidate(_ kind: ListKind) { changed.insert(kind) }

  /// Called now and then, which limits what a flood of notifications costs.
  func readChanged() {
    guard pending[.tools] == nil else { return }
    for kind in changed where pending[kind] == nil { read(kind) {} }
  }

  /// A modern process reports changes only to a subscriber.
  func subscribe() {
    guard variant.isModern else { return }
    let filter: JSON = .object(Translation.lists.map { ("\($0)ListChanged", true) })
    let call = Call("subscriptions/listen", variant.params?.with("notifications", filter)) { _ in }
    call.emit = { [weak self] in self?.notified($0["method"]?.asString) }
    call.retry = .always
    link.send(call)
  }

  private func read(_ kind: ListKind, completion: @escaping () -> Void) {
    changed.remove(kind)
    let isOffered: Bool = offered.contains(kind)
    // Rules and retries also concern tools that a server has without declaring the capability.
    guard isOffered || kind == .tools else {
      onList(kind, .success(Listing()))
      return completion()
    }
    pending[kind] = link.server.gateway.now
    ListRequest(kind, of: link.server, params: variant.params, send: link.send).start { [self] in
      pending[kind] = nil
      onList(kind, isOffered ? $0 : .success(Listing()))
      completion()
    }
  }

  private func received(_ message: JSONText) {
    let method: String = message["method"]?.string ?? ""
    guard let id = message["id"] else { return notified(method) }
    let noRoots: JSON = ["jsonrpc": "2.0", "id": .text(id), "result": ["roots": []]]
    link.write(method == "roots/list" ? noRoots : ProtocolError.noMethod(method).message(to: id))
  }

  private func notified(_ method: String?) {
    for kind in offered where method == "notifications/\(kind.capability)/list_changed" {
      changed.insert(kind)
      link.server.lists.changesByItself = true
    }
  }
}
