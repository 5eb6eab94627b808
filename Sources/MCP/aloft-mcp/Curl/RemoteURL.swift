import AloftSystem

/// An HTTP URL that the gateway may fetch: a configured one, or another path of the same origin.
/// libcurl parses it, so the origin that is checked is the one that gets the request.
struct RemoteURL: Equatable, Sendable {
  /// With any user and password, and without a fragment.
  let text: String
  let path: String
  /// What may be logged: any other part can have a secret.
  let origin: String
  let isLoopback: Bool
  private let user: String?
  private let password: String?

  var isSecure: Bool { origin.hasPrefix("https://") }

  /// Whether a text is meant as such a URL, and not as a file or a name. It needs no libcurl.
  static func isMeant(_ text: String) -> Bool {
    ["http://", "https://"].contains { text.lowercased().hasPrefix($0) }
  }

  /// - Parameter name: what errors call it. They never show it.
  init(_ text: String, name: String) throws(Complaint) {
    let invalid = Complaint("\(name) must be http://HOST or https://HOST, in printable ASCII")
    // libcurl would take the path for the host after an empty one, as in `https://${UNSET:-}/mcp`.
    guard Self.isMeant(text), Self.isPrintable(text),
      !text.drop(while: { $0 != ":" }).hasPrefix(":///")
    else { throw invalid }
    guard let url = unsafe Self([(.whole, text)], try LibCurl.shared.get()) else { throw invalid }
    self = url
  }

  /// Resolves a reference (RFC 3986, section 5.2). The result keeps this URL's user and password.
  /// Nil for another origin.
  func resolving(_ reference: String) -> RemoteURL? {
    guard Self.isPrintable(reference), let library = try? unsafe LibCurl.shared.get() else {
      return nil
    }
    // Versions of libcurl differ in what they make of a reference to the same resource.
    if reference.isEmpty || reference.hasPrefix("#") { return self }
    let parts: [(LibCurl.URLPart, String?)] = [
      (.whole, text), (.whole, reference), (.user, user), (.password, password),
    ]
    return unsafe Self(parts, library).flatMap { $0.origin == origin ? $0 : nil }
  }

  /// Sets the parts one after the other.
  private init?(_ parts: [(LibCurl.URLPart, String?)], _ library: LibCurl) {
    guard let url = unsafe library.urlInit() else { return nil }
    defer { unsafe library.urlCleanup(url) }
    func get(_ part: LibCurl.URLPart) -> String? { unsafe library.get(url: url, part) }
    guard (parts + [(.fragment, nil)]).allSatisfy({ unsafe library.set(url: url, $0, $1) }),
      let whole = get(.whole), let scheme = get(.scheme), let host = get(.host)
    else { return nil }
    let zone: String = get(.zone).map { "%" + $0 } ?? ""
    origin = "\(scheme)://\(host)".lowercased() + zone + (get(.port).map { ":" + $0 } ?? "")
    (text, path, isLoopback) = (whole, get(.path) ?? "/", Loopback.isAuthority(host))
    (user, password) = (get(.user), get(.password))
  }

  private static func isPrintable(_ text: String) -> Bool {
    text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F }
  }
}
