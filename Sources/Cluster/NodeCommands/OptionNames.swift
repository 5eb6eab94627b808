/// Recognises the names of options in different spellings, and suggests corrections.
enum OptionNames {
  static let all: [String] = [
    "name", "listen", "advertise", "seeds", "key-file", "data", "cluster", "zone", "weight", "role",
    "timing", "control", "session-listen", "loops", "certificate", "private-key", "authorities",
    "connections", "session-memory", "write-wait-max", "lend-only-attached",
    "plaintext-off-loopback", "metrics-listen", "log", "log-level", "join-within",
    "found", "join-only", "principal-limits", "log-engine",
    "expect", "leave-at-stop", "forget-after", "store", "store-replicated",
    "store-password-file", "store-plaintext", "format-version-max", "session-http-listen",
  ]

  static var list: String { all.sorted().joined(separator: ", ") }

  /// `key-file` for `key_file`, `keyFile`, `--key-file` and `ALOFT_NODE_KEY_FILE`; nil for an
  /// unknown name.
  static func option(_ written: String) -> String? {
    var letters = plain(written)
    if letters.hasPrefix("aloftnode") { letters.removeFirst("aloftnode".count) }
    return all.first { plain($0) == letters }
  }

  private static func plain(_ name: String) -> String {
    name.filter { $0 != "-" && $0 != "_" }.lowercased()
  }

  /// The most similar option to a misspelt name, if it differs by a letter or two, or has an
  /// additional word (`DATA_DIR`).
  static func near(_ written: String) -> String? {
    let letters = plain(written)
    let first = written.lowercased().split { $0 == "-" || $0 == "_" }.first.map(String.init)
    if let first, first != letters, all.contains(first) { return first }
    return all.map { ($0, distance(letters, plain($0))) }
      .filter { $0.1 <= (letters.count > 5 ? 2 : 1) }
      .min { $0.1 < $1.1 }?.0
  }

  /// The number of letters that differ, are missing or are too many (Levenshtein, 1966).
  private static func distance(_ a: String, _ b: String) -> Int {
    let (a, b) = (Array(a), Array(b))
    guard a.count <= 64 else { return .max }
    var row = Array(0...b.count)
    for (i, letter) in a.enumerated() {
      var corner = row[0]
      row[0] = i + 1
      for (j, other) in b.enumerated() {
        let next = min(row[j] + 1, row[j + 1] + 1, corner + (letter == other ? 0 : 1))
        corner = row[j + 1]
        row[j + 1] = next
      }
    }
    return row[b.count]
  }
}
