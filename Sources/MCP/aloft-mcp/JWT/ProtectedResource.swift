import AloftMCP

/// The gateway as an OAuth resource server. Each path is a resource with its own metadata document
/// (RFC 9728, section 3.3), and a token for one server's path is valid only there.
struct ProtectedResource: Sendable {
  /// The main endpoint's URL as clients know it; nil if it isn't configured.
  let url: String?
  let issuer: String
  /// Where clients sign in.
  let authorizationServer: String
  /// Valid at every path.
  let audiences: [String]
  /// A token needs all of them.
  let scopes: [String]
  /// What clients are told to request.
  let advertisedScopes: [String]
  /// The main endpoint's path is `/`.
  var isAtRoot: Bool = false

  /// - Parameter server: nil for the main endpoint.
  func audiences(at server: String?) -> [String] {
    let common: [String] = audiences + [url].compactMap { $0 }.filter { !audiences.contains($0) }
    guard server != nil else { return common }
    return common + common.filter(RemoteURL.isMeant).map { resource($0, of: server) }
  }

  func authorization(at server: String?, _ tokens: BearerTokens) -> ToolServer.Authorization {
    let accepted: [String] = audiences(at: server)
    let own: String? = url.map { resource($0, of: server) }
    return ToolServer.Authorization(
      anyResource: own, issuer: authorizationServer, scopes: advertisedScopes
    ) {
      try await tokens.access(of: $0, audiences: accepted)
    }
  }

  /// Microsoft Entra is asked for `api://APP/NAME`, or for the endpoint's `URL/NAME`, and puts only
  /// `NAME` into the token.
  func isSatisfied(by granted: Set<String>) -> Bool {
    scopes.allSatisfy { scope in
      let name = String(scope.split(separator: "/").last ?? "")
      let isOwn: Bool =
        scope.hasPrefix("api://")
        || audiences(at: nil).contains { "\(Routes.trimmed($0))/\(name)" == scope }
      return granted.contains(scope) || isOwn && granted.contains(name)
    }
  }

  /// The name at the end of the path of a server's document. A proxy may have changed `path`.
  func server(ofDocument document: String, below path: String) -> String? {
    let parts: [Substring] = document.dropFirst(ToolServer.Authorization.metadataPath.count)
      .split(separator: "/")
    let known = Array((url ?? "").split(separator: "/").dropFirst(2))
    let parent = Array(parts.dropLast())
    guard parts != known, parent == known || parent == path.split(separator: "/") else {
      return nil
    }
    return parts.last.map(String.init)
  }

  /// A bare origin stands for the whole host. With a name appended it would be no server's URL.
  private func resource(_ main: String, of server: String?) -> String {
    guard let server, isAtRoot || main.split(separator: "/").count > 2 else { return main }
    return "\(Routes.trimmed(main))/\(server)"
  }
}
