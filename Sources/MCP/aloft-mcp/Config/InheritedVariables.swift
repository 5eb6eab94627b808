/// Which of the gateway's variables reach its servers.
enum InheritedVariables {
  /// Those of the user, the locale and the authorities, which all servers get.
  private static let common: Set<String> = [
    "HOME", "LOGNAME", "PATH", "SHELL", "TERM", "TMPDIR", "TZ", "USER",
    "LANG", "LANGUAGE", "LC_ADDRESS", "LC_ALL", "LC_COLLATE", "LC_CTYPE", "LC_IDENTIFICATION",
    "LC_MEASUREMENT", "LC_MESSAGES", "LC_MONETARY", "LC_NAME", "LC_NUMERIC", "LC_PAPER",
    "LC_TELEPHONE", "LC_TIME",
    "AWS_CA_BUNDLE", "CURL_CA_BUNDLE", "GIT_SSL_CAINFO", "NODE_EXTRA_CA_CERTS", "PIP_CERT",
    "REQUESTS_CA_BUNDLE", "SSL_CERT_DIR", "SSL_CERT_FILE",
  ]
  /// Programs read them in either case.
  private static let proxies: Set<String> = ["all_proxy", "http_proxy", "https_proxy", "no_proxy"]
  /// A shell sets them for itself, so no server misses them.
  private static let ofShells: Set<String> = ["_", "OLDPWD", "PWD", "SHLVL"]

  static func isCommon(_ name: String) -> Bool {
    common.contains(name) || proxies.contains(name.lowercased())
  }

  /// The node's options have the cluster's key, and an input is the secret of the entries that
  /// name it.
  static func isOfGateway(_ name: String) -> Bool {
    name.hasPrefix("ALOFT_NODE_") || name.hasPrefix("ALOFT_INPUT_") || name == Orphans.variable
  }

  /// A sentence with the names of the variables that some local entry doesn't get, if any.
  static func notes(about servers: [ServerDefinition]) -> [String] {
    let local: [ServerDefinition] = servers.filter { $0.remote == nil && !$0.inheritsAll }
    let names: [String] = ServerDefinition.inherited.keys.sorted().filter { name in
      !isCommon(name) && !isOfGateway(name) && !ofShells.contains(name)
        && local.contains { $0.environment[name] == nil }
    }
    guard !names.isEmpty else { return [] }
    return [
      "a server gets these variables only if its \"env\" has \"NAME\": \"${NAME}\": "
        + names.joined(separator: ", ")
    ]
  }
}
