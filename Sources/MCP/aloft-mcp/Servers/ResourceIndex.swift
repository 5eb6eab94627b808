/// The URIs that a server is known to have.
struct ResourceIndex {
  /// Why a URI may be a server's, from the weakest reason to the strongest.
  enum Claim: Comparable {
    case unknown
    case template
    case givenTemplate
    case listed
    /// A client has got it from this server, without the server's name.
    case given
  }

  /// Of each kind. Further ones reach clients with the server's name.
  private static let entriesMax: Int = 10_000

  private var uris: [String: Claim] = [:]
  /// By how the URIs of a template begin.
  private var prefixes: [String: Claim] = [:]

  mutating func add(uri: String, _ claim: Claim) { Self.add(uri, claim, to: &uris) }

  mutating func add(template: String, _ claim: Claim) {
    Self.add(Self.prefix(of: template), claim, to: &prefixes)
  }

  /// Keeps the URIs working that clients have got from the server's former definition.
  mutating func inherit(from former: ResourceIndex) {
    for (uri, claim) in former.uris where claim == .given { add(uri: uri, claim) }
    for (prefix, claim) in former.prefixes where claim == .givenTemplate {
      add(template: prefix, claim)
    }
  }

  func claim(to uri: String) -> Claim {
    uris[uri] ?? prefixes.lazy.filter { uri.hasPrefix($0.key) }.map(\.value).max() ?? .unknown
  }

  /// Whether another server's template may yield one of these URIs.
  func overlaps(template: String) -> Bool {
    let prefix: String = Self.prefix(of: template)
    return prefixes.keys.contains { $0.hasPrefix(prefix) || prefix.hasPrefix($0) }
      || uris.keys.contains { $0.hasPrefix(prefix) }
  }

  private static func prefix(of template: String) -> String {
    String(template.prefix { $0 != "{" })
  }

  private static func add(_ key: String, _ claim: Claim, to table: inout [String: Claim]) {
    // A `data:` URI holds its whole content.
    guard key.utf8.count <= 4 << 10, table.count < entriesMax || table[key] != nil else { return }
    table[key] = max(claim, table[key] ?? claim)
  }
}
