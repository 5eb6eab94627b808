import AloftSystem

/// A connection string of libpq, as a URL or as keywords, checked. Its description has no secret.
package struct ConnectionString: Sendable, CustomStringConvertible {
  /// What is passed to libpq.
  @Secret private(set) var options: [String: String]
  let hosts: HostList
  /// Whether the user has chosen how long packets may be lost.
  let hasOwnTimeout: Bool
  package let description: String
  private let allowsPlaintext: Bool

  /// Unless the string or the environment has them. A primary that vanishes without closing its
  /// connections is given up after three seconds at the latest: see `FlowState`.
  private static let defaults: [String: String] = [
    "connect_timeout": "2", "fallback_application_name": "aloft", "keepalives_idle": "1",
    "keepalives_interval": "1", "tcp_user_timeout": "3000",
  ]

  /// - Parameter allowsPlaintext: whether other machines may be reached without encryption.
  package init(_ text: String, allowsPlaintext: Bool) throws(PostgresError) {
    let library: LibPQ = try unsafe LibPQ.shared.get()
    // libpq's own message quotes the string.
    guard !text.isEmpty, !text.utf8.contains(0), !Self.hasUnescapedPassword(text),
      let given: [String: String] = unsafe library.take(options: library.conninfoParse(text, nil)),
      case let all = unsafe library.completed(given), !Self.hasMisplacedPassword(all)
    else {
      throw PostgresError(
        "the store must be a connection string of libpq, postgresql://USER@HOST:PORT/DATABASE or "
          + "`host=... dbname=...`, with parameters that libpq knows. In a URL's password, write "
          + "@ / % as %40 %2F %25. The given one isn't shown, because it may contain a password",
        isLasting: true)
    }
    var options: [String: String] = Self.defaults.filter { all[$0.key] == nil }
    hasOwnTimeout = all["tcp_user_timeout"] != nil
    options.merge(given) { $1 }
    options["target_session_attrs"] = "any"
    options["client_encoding"] = "UTF8"
    self.options = options
    (self.allowsPlaintext, hosts) = (allowsPlaintext, HostList(all))
    description = ["service", "host", "hostaddr", "port", "dbname", "user"]
      .compactMap { key in all[key].map { "\(key)=\($0)" } }.joined(separator: " ")
    try checkEncryption(all)
  }

  /// After a wrong separator or an empty value, it is a part of something that libpq prints.
  private static func hasMisplacedPassword(_ options: [String: String]) -> Bool {
    options.contains { key, value in
      if key == "port" { return !value.allSatisfy { $0.isNumber || $0 == "," || $0 == " " } }
      if key.hasSuffix("password") || key.hasPrefix("oauth") { return false }
      return value.lowercased().contains("password=") || value.contains("://")
    }
  }

  /// libpq would take the rest of such a password for a host or a database, and print it.
  private static func hasUnescapedPassword(_ text: String) -> Bool {
    guard let scheme: String = ["postgresql://", "postgres://"].first(where: text.hasPrefix) else {
      return false
    }
    let rest: Substring = text.dropFirst(scheme.count).drop { $0 != "@" && $0 != "/" }
    return rest.dropFirst().prefix { $0 != "?" }.contains("@")
  }

  func checkEncryption(_ options: [String: String]) throws(PostgresError) {
    let mode: String = options["sslmode"] ?? "prefer"
    let hosts: [Substring] = (options["hostaddr"] ?? options["host"] ?? "").split(separator: ",")
    guard !allowsPlaintext, ["disable", "allow", "prefer"].contains(mode),
      let host: Substring = hosts.first(where: { !Self.isLocal(String($0)) })
    else { return }
    throw PostgresError(
      "sslmode=\(mode) allows plain text to the store at \(host): add sslmode=verify-full to the "
        + "connection string, or allow that with the option store-plaintext, whose default is "
        + "that of plaintext-off-loopback",
      isLasting: true)
  }

  private static func isLocal(_ host: String) -> Bool {
    var address: in_addr = in_addr()
    if unsafe inet_pton(AF_INET, host, &address) == 1 { return host.hasPrefix("127.") }
    return ["localhost", "::1"].contains(host) || host.hasPrefix("/") || host.hasPrefix("@")
  }
}
