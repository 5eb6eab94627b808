import Aloft
import AloftSystem

/// How a server's processes are started.
package struct ServerDefinition: Equatable, Sendable {
  /// In paths, tool names, metrics and policies.
  let name: String
  /// The program and its arguments.
  package let words: [String]
  /// What it adds to the variables that it inherits.
  var environment: [String: String] = [:]
  /// It is the only server, so the gateway's environment has no other server's secrets.
  var inheritsAll: Bool = false
  var directory: String?
  var settings = ProcessSettings()
  /// With it there are no words, and sessions at that server take the place of processes.
  var remote: RemoteServer?

  /// That of the server of `--command`.
  static let soleName: String = "default"

  /// The gateway's own environment.
  static let inherited: [String: String] = {
    var all: [String: String] = [:]
    var next = unsafe environ
    while let variable = unsafe next.pointee {
      let entry: String.UTF8View = unsafe String(cString: variable).utf8
      let name = entry.prefix { $0 != UInt8(ascii: "=") }
      all[String(decoding: name, as: UTF8.self)] = String(
        decoding: entry.dropFirst(name.count + 1), as: UTF8.self)
      unsafe next += 1
    }
    return all
  }()

  /// An entry's name in the characters that tool names may have, and without the separator.
  static func name(for entry: String) -> String {
    entry.split { !($0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-")) }.joined(
      separator: "_")
  }

  /// The variables that lead to a gateway's store: those of libpq, and any with this value.
  static func variables(ofStore connection: String?) -> Set<String> {
    // The names of libpq have no underscore, unlike those of other programs that begin so.
    let own = inherited.filter { name, value in
      name.hasPrefix("PG") && !name.contains("_") || value == connection
    }
    return Set(own.keys)
  }

  /// Tells ``Redaction`` what in it may be secret.
  func registerSecrets() {
    Redaction.add(serverVariables: environment)
    Redaction.add(arguments: words)
    guard let remote else { return }
    Redaction.add(url: remote.url)
    for (name, value) in remote.headers { Redaction.add(header: name, value) }
  }

  /// Checks the directory, and looks the program up as a shell would.
  /// - Parameters:
  ///   - more: variables that it gets beside its own.
  ///   - withheld: those of the gateway that it doesn't inherit.
  func program(adding more: [String: String], without withheld: Set<String>) throws(Complaint)
    -> ProcessProgram
  {
    var all: [String: String] = Self.inherited.filter { name, _ in
      guard inheritsAll else { return InheritedVariables.isCommon(name) }
      return !withheld.contains(name) && !InheritedVariables.isOfGateway(name)
    }
    all.merge(environment.merging(more) { $1 }) { $1 }
    if let directory, unsafe access(directory + "/.", X_OK) != 0 {
      throw Complaint("its directory '\(directory)' can't be used: \(Complaint.reason(errno))")
    }
    let command: String = words[0]
    let folders = (all["PATH"] ?? "/usr/local/bin:/usr/bin:/bin").split(separator: ":")
    let candidates: [String] =
      command.contains("/") ? [command] : folders.map { "\($0)/\(command)" }
    guard let path = candidates.first(where: isExecutable) else {
      let hint: String = command.contains(" ") ? "; arguments belong in \"args\"" : ""
      // Clients get this text, and arguments may be secret.
      let first: String = String(command.prefix(while: { $0 != " " }))
      let shown: String = hint.isEmpty ? command : "\(first) ..."
      throw Complaint("its command '\(shown)' was not found, or is not executable\(hint)")
    }
    var program = ProcessProgram(path, arguments: Array(words.dropFirst()))
    program.environment = all.map { "\($0.key)=\($0.value)" }
    program.directory = directory
    return program
  }

  private func isExecutable(_ path: String) -> Bool {
    let whole: String = path.hasPrefix("/") ? path : "\(directory ?? ".")/\(path)"
    var status = stat()
    return unsafe stat(whole, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
      && access(whole, X_OK) == 0
  }
}
