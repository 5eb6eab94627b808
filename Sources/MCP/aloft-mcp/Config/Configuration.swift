import AloftJWT
import AloftMCP
import ArgumentParser

/// The contents of the files that a reload reads again.
struct Configuration: Sendable {
  struct Sources: Sendable {
    var command: String?
    var servers: String?
    var tokens: String?
    var policy: String?
    var jwt: JWTPrincipals.Rules?

    var hasFiles: Bool { !files.isEmpty || jwt != nil }

    /// Those that were given.
    var files: [(file: File, path: String)] {
      let all: [(File, String?)] = [
        (.servers, servers), (.tokens, tokens), (.policy, policy), (.keySet, jwt?.keyFile),
      ]
      return all.compactMap { file, path in path.map { (file, $0) } }
    }
  }

  /// Named after its option.
  enum File: String {
    case servers = "config"
    case tokens = "token-file"
    case policy
    case keySet = "jwks"
  }

  let sources: Sources
  private(set) var servers: ServerFile
  /// Principals by their tokens.
  private(set) var tokens: [String: String] = [:]
  private(set) var policy: Policy?
  /// Nil if they come from a URL.
  private(set) var keys: JWTKeySet?
  /// The files that the last reload found invalid, each with a sentence for operators.
  private(set) var stale: [(file: File, warning: String)] = []
  /// Sentences about what valid files say without effect, such as unusable keys.
  private(set) var warnings: [String] = []

  init(_ sources: Sources) throws {
    self.sources = sources
    servers = ServerFile(command: sources.command ?? "")
    Redaction.add(variables: ServerDefinition.inherited)
    sources.command.map(Redaction.add(command:))
    sources.jwt?.keyURL.map(Redaction.add(url:))
    for (file, path) in sources.files { try read(file, at: path, isReload: false) }
    servers.refuseSignIns(without: policy)
    findWarnings()
    // At a reload, an empty file revokes the last token.
    if let path = sources.tokens, tokens.isEmpty, sources.jwt == nil {
      throw ValidationError("--token-file: \(path) has no token")
    }
  }

  /// Reads each file by itself. An invalid one keeps its former version, and delays no revocation.
  mutating func reload() {
    let former: Configuration = self
    stale = []
    for (file, path) in sources.files {
      do { try read(file, at: path, isReload: true) } catch {
        markStale(file, because: "\(error)")
      }
    }
    if !isStale(.servers) {
      servers.refuseSignIns(without: policy)
      servers.inheritFilters(from: former.servers)
    }
    // Beside an invalid file, a policy may name what only that file's new version has.
    if stale.isEmpty, let fault = policyFault { markStale(.policy, because: fault) }
    findWarnings()
    warnings += startObstacles.map { "\($0), so the next start would fail" }
    if !stale.isEmpty { withholdPermissions(beyond: former) }
  }

  private mutating func markStale(_ file: File, because reason: String) {
    let effect: String = sources.files.count > 1 ? "new permissions wait for this file, and " : ""
    let warning: String = "the former configuration stays for --\(file.rawValue): \(reason)"
    stale.append((file, "\(warning); \(effect)the next start would fail"))
  }

  /// Why the policy fails `--check`; nil if it passes. A mistake in a rule may lose a restriction.
  var policyFault: String? {
    let errors: [String] = PolicyLint(self).policyErrors
    return errors.isEmpty ? nil : Redaction.apply(to: errors.joined(separator: "; "))
  }

  /// What a reload accepts, because it revokes something, and a start doesn't.
  private var startObstacles: [String] {
    sources.files.filter { !isStale($0.file) }.compactMap { file, path in
      switch file {
      case .servers:
        servers.servers.isEmpty && !servers.refused.contains(where: \.isWithheld)
          ? "\(path) has no server to serve" : nil
      case .tokens: tokens.isEmpty && sources.jwt == nil ? "\(path) has no token" : nil
      case .policy: nil
      case .keySet: keys?.faults.isEmpty == false ? "\(path) has an unusable key, or none" : nil
      }
    }
  }

  private mutating func findWarnings() {
    warnings = (keys?.faults ?? []) + servers.warnings
    guard let policy else { return }
    warnings += UnresolvedReferences.warnings(about: policy)
    warnings += LostIdentities.signInWarnings(policy, servers)
  }

  /// An invalid file may hold the restriction that goes with another file's new permission. New
  /// keys are exempt: they sign for the same principals, and the issuer's rotation doesn't wait.
  private mutating func withholdPermissions(beyond former: Configuration) {
    servers = former.servers.restricted(by: servers)
    // A policy that could be read still takes away what it doesn't allow.
    if let earlier = former.policy, policy != earlier { policy?.restrict(by: earlier) }
    if isStale(.servers) || isStale(.policy) {
      tokens = tokens.filter { former.tokens[$0.key] == $0.value }
    }
  }

  /// Loads the authorities, if requests need them. That is too slow for a loop.
  func prepareRequests(_ trust: TrustStore) {
    let urls: [RemoteURL] = ([sources.jwt?.keyURL] + servers.servers.map(\.remote?.url))
      .compactMap { $0 }
    if urls.contains(where: \.isSecure) { trust.read() }
  }

  /// Changes nothing if it throws.
  private mutating func read(_ file: File, at path: String, isReload: Bool) throws {
    switch file {
    case .servers:
      let variables = Variables(
        environment: ServerDefinition.inherited, workspace: Variables.workspace(of: path))
      servers = try ServerFile(Self.json(at: path), from: path, variables)
      for server in servers.servers { server.registerSecrets() }
    case .tokens: tokens = try Tokens.read(path, besideJWTs: sources.jwt != nil)
    case .policy: policy = try Policy(Self.json(at: path), from: path)
    case .keySet:
      let json = Array(try Self.json(at: path).text.utf8)
      keys =
        try isReload ? JWTKeySet(usableKeysIn: json, name: path) : JWTKeySet(json: json, name: path)
    }
  }

  func isStale(_ file: File) -> Bool { stale.contains { $0.file == file } }

  private static func json(at path: String) throws -> JSONText {
    try CommentedJSON.read(CommentedJSON.text(at: path), from: path)
  }

  /// Prints a line for each server, without arguments or variables, which may be secret.
  /// - Parameter verdict: what is said of a valid entry.
  /// - Returns: whether all can be served.
  func check(verdict: String, path: (String) -> String) -> Bool {
    var refused: [ServerFile.Refusal] = servers.refused
    for server in servers.servers {
      do throws(Complaint) {
        if server.remote == nil { _ = try server.program(adding: [:], without: []) }
        print("\(server.name): \(verdict), at \(path(server.name))")
      } catch { refused.append(.init(name: server.name, reason: error.description)) }
    }
    for entry in refused {
      print(Redaction.apply(to: "\(entry.name): not served: \(entry.reason)"))
    }
    if servers.servers.isEmpty { print("there is no server to serve") }
    return refused.isEmpty && !servers.servers.isEmpty
  }

  /// Prints a line for each rule that can match nothing, as far as the files show.
  /// - Returns: whether none of them is an error.
  func checkRules() -> Bool {
    let lint = PolicyLint(self)
    for error in lint.errors { print(Redaction.apply(to: error)) }
    if !lint.policyErrors.isEmpty { print("the gateway doesn't start with this policy") }
    for warning in lint.warnings + warnings { print(Redaction.apply(to: "warning: \(warning)")) }
    for note in notes { print(Redaction.apply(to: "note: \(note)")) }
    if lint.hasUncheckedTools {
      print("names of tools are not checked: --check-tools starts the servers to do so")
    }
    return lint.errors.isEmpty
  }

  /// What the files mean without saying it.
  private var notes: [String] {
    var all: [String] = InheritedVariables.notes(about: servers.servers)
    if let policy { all += InheritedRules.notes(policy, servers) }
    guard sources.tokens != nil || sources.jwt != nil else { return all }
    let whose: String = policy == nil ? "a token" : "the token of a principal with \"admin\": true"
    return all + ["/metrics needs \(whose)"]
  }
}
