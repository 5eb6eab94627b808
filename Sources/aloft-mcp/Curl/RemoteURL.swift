import AloftSystem

/// An HTTP URL that the gateway may fetch: a configured one, or another path of the same origin.
struct RemoteURL: Equatable, Sendable {
  let isSecure: Bool
  /// As it was configured, with any user and password.
  private let authority: String
  /// The path and the query.
  private var target: String

  /// Nil unless it begins with `http://` or `https://`, has a host, and is printable ASCII.
  init?(_ text: String) {
    guard Self.isPrintable(text), let mark = text.firstRange(of: "://") else { return nil }
    let scheme: String = text[..<mark.lowerBound].lowercased()
    let rest: Substring = text[mark.upperBound...].prefix { $0 != "#" }
    isSecure = scheme == "https"
    authority = String(rest.prefix { $0 != "/" && $0 != "?" })
    target = "/" + rest.dropFirst(authority.count).trimmingPrefix("/")
    guard isSecure || scheme == "http", !host.isEmpty else { return nil }
  }

  var text: String { scheme + authority + target }
  var path: Substring { target.prefix { $0 != "?" } }

  /// What may be logged: any other part can have a secret.
  var origin: String {
    let usual: String = isSecure ? ":443" : ":80"
    return scheme + hostAndPort.dropLast(hostAndPort.hasSuffix(usual) ? usual.count : 0)
  }

  var isLoopback: Bool { Loopback.isAuthority(hostAndPort) }

  /// Resolves a reference (RFC 3986, section 5.2); libcurl removes dot segments. The result keeps
  /// this URL's authority, so no spelling leads elsewhere. Nil for another origin.
  func resolving(_ reference: String) -> RemoteURL? {
    guard Self.isPrintable(reference) else { return nil }
    if reference.hasPrefix("//") { return resolving(scheme + reference.dropFirst(2)) }
    var resolved: RemoteURL = self
    if reference.prefix(while: { $0 != "/" && $0 != "?" }).contains(":") {
      guard let other = RemoteURL(reference), other.origin == origin else { return nil }
      resolved.target = other.target
    } else if reference.hasPrefix("/") {
      resolved.target = reference
    } else if reference.hasPrefix("?") {
      resolved.target = path + reference
    } else if !reference.isEmpty, let slash = path.lastIndex(of: "/") {
      resolved.target = path[...slash] + reference
    }
    return resolved
  }

  private var scheme: String { isSecure ? "https://" : "http://" }

  private var hostAndPort: String {
    authority.split(separator: "@", omittingEmptySubsequences: false).last?.lowercased() ?? ""
  }

  private var host: Substring {
    let both: String = hostAndPort
    return both.firstIndex(of: "]").map { both[...$0] } ?? both.prefix { $0 != ":" }
  }

  private static func isPrintable(_ text: String) -> Bool {
    text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F }
  }
}
