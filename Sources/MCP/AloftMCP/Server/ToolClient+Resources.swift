internal import Synchronization

extension ToolServer {
  /// Tells clients that have asked for it that a resource has other contents now.
  ///
  /// - Parameter uri: the resource's address, which may belong to a template.
  public func resourceChanged(_ uri: String) {
    audience.tell(.resource(uri))
  }
}

/// Changes of single resources.
extension ToolClient {
  /// Resources that one subscription may have.
  private static let watchedMax = 1_000

  /// An order to hear of a resource's changes, or not any more, of a client with a handshake.
  func watch(_ request: Request) throws(ProtocolError) {
    guard !request.isModern else { throw .noMethod(request.method) }
    let uri = try request.string("uri")
    if request.method == "resources/unsubscribe" {
      state.withLock { _ = $0.watched.remove(uri) }
      return answer(request, [:])
    }
    guard let resource = server.resource(at: uri) else { throw .noResource(uri, request) }
    try checkAccess(to: resource.options, of: request, unknown: .noResource(uri, request))
    let hasRoom = state.withLock { state in
      guard state.watched.count < Self.watchedMax || state.watched.contains(uri) else {
        return false
      }
      state.watched.insert(uri)
      return true
    }
    guard hasRoom else {
      ToolLimit.subscriptions.report()
      throw .init(
        code: -32603,
        message: "a client hears of at most \(Self.watchedMax) resources: unsubscribe from others")
    }
    register()
    answer(request, [:])
  }

  /// Those of the addresses that a subscription can have.
  func watchable(_ uris: [String], for caller: ToolServer.Caller?) -> Set<String> {
    Set(
      uris.prefix(Self.watchedMax).filter {
        server.resource(at: $0)?.options.admits(caller) == true
      })
  }

  func resourceChanged(_ uri: String) {
    let (isWatched, subscriptions) = state.withLock { state in
      (state.watched.contains(uri), state.subscriptions.filter { $0.uris.contains(uri) })
    }
    let method = "notifications/resources/updated"
    if isWatched { notify(method, ["uri": uri.json], as: .signal) }
    for one in subscriptions {
      notify(method, ["_meta": Self.meta(one.id), "uri": uri.json], for: one.id, as: .signal)
    }
  }
}
