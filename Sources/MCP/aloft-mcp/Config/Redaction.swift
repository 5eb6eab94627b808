import AloftHTTPCodec
import AloftJWT
import AloftMCP
import Synchronization

/// Keeps configured secrets out of log lines, pages and errors, on any thread. A secret stays known
/// after a reload, because a server or a running process may still quote it.
enum Redaction {
  /// Secrets by their first bytes, the longest first.
  private typealias Table = [ArraySlice<UInt8>: [[UInt8]]]

  /// Anything shorter would be found in every text.
  private static let bytesMin: Int = 4
  /// A shorter secret counts only as a whole word, and only if its name says that it is one.
  private static let distinctBytesMin: Int = 8
  /// A shorter variable, or part of a URL's path, is taken for a name.
  private static let segmentBytesMin: Int = 16
  private static let mark: String = "[secret]"
  private static let secretWords: [String] = [
    "auth", "authorization", "cookie", "credential", "credentials", "key", "pass", "passwd",
    "password", "_pat", "secret", "token",
  ]
  /// Ends of the names of headers that say where or how a request goes. Clients act on errors that
  /// quote them, such as a list of supported versions.
  private static let publicWords: [String] = ["host", "origin", "transport", "version"]
  /// Values that are declared to be secret, by their names or their places.
  private static let declared = Mutex<Table>([:])
  /// Those, and the values that only may be secret.
  private static let possible = Mutex<Table>([:])

  /// The text with a mark in place of each secret.
  static func apply(to text: String) -> String { apply(possible.withLock { $0 }, to: text) }

  private static func apply(_ known: Table, to text: String) -> String {
    guard !known.isEmpty else { return text }
    let bytes = Array(text.utf8)
    var result: [UInt8] = []
    var rest: ArraySlice<UInt8> = bytes[...]
    while let next = rest.first {
      let found: [UInt8]? = known[rest.prefix(bytesMin)]?.first { secret in
        guard rest.starts(with: secret) else { return false }
        return secret.count >= distinctBytesMin
          || !isOfWords(result.last) && !isOfWords(rest.dropFirst(secret.count).first)
      }
      if found == nil { result.append(next) } else { result += mark.utf8 }
      rest = rest.dropFirst(found?.count ?? 1)
    }
    return String(decoding: result, as: UTF8.self)
  }

  /// A JSON-RPC error object. It is passed on as it came unless it has a secret.
  static func apply(toError error: JSON) -> JSON {
    let text: String = error.text
    let clean: String = apply(to: text)
    if clean == text { return error }
    guard let whole = try? JSONScanner.check(Array(clean.utf8)) else {
      return error.with("data", nil).editingString("message", apply)
    }
    guard let original: JSON = error["data"] else { return .text(whole) }
    return JSON.text(whole).editing("data") { data in
      switch error["code"]?.asInteger {
      case -32002: return restoringLink("uri", in: data, from: original)
      case -32042:
        let originals: [JSON] = original["elicitations"]?.asElements ?? []
        return data.editing("elicitations") { list in
          .array(zip(list.asElements, originals).map { restoringLink("url", in: $0, from: $1) })
        }
      default: return data
      }
    }
  }

  /// A guess must not break a link that a client acts on, so it loses only declared secrets.
  private static func restoringLink(_ name: String, in clean: JSON, from original: JSON) -> JSON {
    guard let link: String = original[name]?.asString else { return clean }
    return clean.with(name, .string(apply(declared.withLock { $0 }, to: link)))
  }

  /// The start of a server's text. Secrets go first, because a cut could leave a part of one.
  static func start(of bytes: some Collection<UInt8>) -> String {
    let text = String(decoding: bytes.prefix(64 << 10), as: UTF8.self)
    return String(String.UnicodeScalarView(apply(to: text).unicodeScalars.prefix(200)))
  }

  // MARK: What is secret

  /// Also as a server has it that takes it from a URL.
  static func add(_ secret: some StringProtocol, isDeclared: Bool = true) {
    let unescaped: String = URLEncoding.text(ArraySlice(secret.utf8))
    for text in [String(secret), unescaped] where text.utf8.count >= bytesMin {
      possible.withLock { addSpellings(of: text, to: &$0) }
      if isDeclared { declared.withLock { addSpellings(of: text, to: &$0) } }
    }
  }

  /// As it is, and as JSON has it.
  private static func addSpellings(of secret: String, to known: inout Table) {
    let quoted = String(JSON.string(secret).text.dropFirst().dropLast())
    for spelling in [secret, quoted, quoted.replacing("/", with: "\\/")] {
      let bytes = Array(spelling.utf8)
      var alike: [[UInt8]] = known[bytes.prefix(bytesMin)] ?? []
      if alike.contains(bytes) { continue }
      alike.insert(bytes, at: alike.firstIndex { $0.count < bytes.count } ?? alike.count)
      known[bytes.prefix(bytesMin)] = alike
    }
  }

  /// The value, and what follows a scheme such as `Bearer` or a cookie's name.
  static func add(header name: String, _ value: String) {
    guard isSecret(name: name) else {
      // A warning has to quote a reference that isn't replaced.
      if value.hasPrefix("${claim:"), value.firstIndex(of: "}") == value.indices.last { return }
      let text: String = MemberName.plain(name)
      let isDeclared: Bool = secretWords.contains(where: text.contains)
      let isPublic: Bool = publicWords.contains(where: text.hasSuffix)
      if value.contains("://") { addPassword(of: value) }
      if value.utf8.count >= distinctBytesMin, !isPublic || isDeclared {
        add(value, isDeclared: isDeclared)
      }
      return
    }
    add(value)
    for part in value.split(separator: ";").compactMap({ $0.split(separator: " ").last }) {
      add(part)
      add(part.drop { $0 != "=" }.dropFirst())
    }
  }

  /// Those whose names say that they are secret, and passwords in URLs.
  static func add(variables: [String: String]) {
    for (name, value) in variables {
      let isNamed: Bool = name.hasPrefix("ALOFT_INPUT_") || isSecret(name: name)
      if isNamed, value.utf8.count >= distinctBytesMin { add(value) }
      if value.contains("://") || name.lowercased().hasSuffix("_proxy") { addPassword(of: value) }
    }
  }

  /// Those that a server is given. A long value may be secret under any name, unless it is a path
  /// or a URL, or has a reference that a warning has to quote.
  static func add(serverVariables variables: [String: String]) {
    add(variables: variables)
    for value in variables.values where value.utf8.count >= segmentBytesMin {
      if value.hasPrefix("/") || value.contains("://") || value.contains("${") { continue }
      add(value, isDeclared: false)
    }
  }

  /// Likewise for a program's arguments, as `NAME=VALUE`, `--name=VALUE` or `--name VALUE`.
  static func add(arguments: [String]) {
    for (previous, word) in zip([""] + arguments, arguments) {
      let isValue: Bool = previous.hasPrefix("-") && !previous.contains("=") && word.first != "-"
      add(variables: [isValue ? previous : "": word])
      guard let sign = word.firstIndex(of: "=") else { continue }
      add(variables: [String(word[..<sign]): String(word[sign...].dropFirst())])
    }
  }

  /// Likewise for the words of a shell's command, without their quotes.
  static func add(command: String) {
    add(arguments: command.split { $0.isWhitespace || "'\"".contains($0) }.map(String.init))
  }

  /// The password, and what may be a key in the path or the query.
  static func add(url: RemoteURL) {
    addPassword(of: url.text)
    for segment in url.path.split(separator: "/") where segment.utf8.count >= segmentBytesMin {
      add(segment, isDeclared: false)
    }
    for pair in url.text.drop(while: { $0 != "?" }).dropFirst().split(separator: "&") {
      let name: Substring = pair.prefix { $0 != "=" }
      add(header: String(name), String(pair.dropFirst(name.count + 1)))
    }
  }

  /// With its pieces, because a parser stops at a delimiter that should have been escaped.
  private static func addPassword(of url: String) {
    let rest: Substring = url[(url.firstRange(of: "://")?.upperBound ?? url.startIndex)...]
    guard let end = rest.lastIndex(of: "@") else { return }
    let password: Substring = rest[..<end].drop { $0 != ":" }.dropFirst()
    add(password)
    // As libcurl sends it in an Authorization header.
    let credentials: [UInt8] = URLEncoding.decode(ArraySlice(rest[..<end].utf8))
    if !password.isEmpty { add(Base64URL.encodeStandard(credentials)) }
    for piece in password.split(whereSeparator: "#/?@:".contains) { add(piece) }
  }

  private static func isSecret(name: String) -> Bool {
    secretWords.contains(where: name.lowercased().hasSuffix)
  }

  private static func isOfWords(_ byte: UInt8?) -> Bool {
    byte.map { Variables.isOfNames(Character(UnicodeScalar($0))) } ?? false
  }
}
