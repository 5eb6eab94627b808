import AloftLinks
import AloftSystem
import Configuration

/// Values of a configuration, in any notation that has only one meaning. A value in another
/// notation is an error that names its key; it never falls back to the default.
struct Values {
  let config: ConfigReader

  /// Nil for a missing value. Numbers and truth values are returned as text.
  func text(_ key: String) throws(ConfigurationFailure) -> String? {
    let name = ConfigKey(key)
    var value = config.string(forKey: name)
    if value == nil { value = config.int(forKey: name)?.description }
    if value == nil { value = config.bool(forKey: name)?.description }
    if value == nil { value = config.double(forKey: name)?.description }
    guard let value else {
      if config.stringArray(forKey: name) != nil || config.intArray(forKey: name) != nil {
        throw ConfigurationFailure(key: key, reason: "must be one value, not a list")
      }
      return nil
    }
    guard !Written.isTypographic(value) else {
      throw ConfigurationFailure(key: key, reason: Written.typographicAdvice)
    }
    // Containers pass values as they are in a file of variables, with quotation marks.
    let text = Written.unquoted(value) ?? String(PlainText.Line.trimmed(value))
    guard !text.isEmpty else {
      throw ConfigurationFailure(
        key: key,
        reason: "must not be empty: give a value, or leave it out")
    }
    return text
  }

  func whole(_ key: String) throws(ConfigurationFailure) -> Int? {
    try value(key, "a number such as 4096 or 4k") { Written.whole($0) }
  }

  func flag(_ key: String) throws(ConfigurationFailure) -> Bool? {
    try value(key, "yes or no") { Written.flag($0) }
  }

  func duration(_ key: String, unit: Duration) throws(ConfigurationFailure) -> Duration? {
    try value(key, "a time such as 50us or 5s") { Written.duration($0, unit: unit) }
  }

  /// - Parameter expected: for the error when `read` returns nil.
  private func value<Value>(
    _ key: String, _ expected: String, _ read: (String) -> Value?
  ) throws(ConfigurationFailure) -> Value? {
    guard let text = try text(key) else { return nil }
    guard let value = read(text) else {
      throw ConfigurationFailure(key: key, reason: "must be \(expected), not `\(text)`")
    }
    return value
  }

  /// A list of items without spaces: they may be separated by spaces, and have quotation marks.
  func words(_ key: String) throws(ConfigurationFailure) -> [String]? {
    try list(key)?.flatMap { Written.list($0) }
  }

  /// The cluster's keys, without the quotation marks with which containers pass them.
  func keys() throws(ConfigurationFailure) -> [String]? {
    guard let written = try list("keys", isSecret: true) else { return nil }
    guard !written.contains(where: Written.isTypographic) else {
      throw ConfigurationFailure(key: "keys", reason: "has one that " + Written.typographicAdvice)
    }
    var plain = written.map { Written.unquoted($0) ?? $0 }
    // One pair of marks around several keys.
    if written.count > 1, let first = written.first, let last = written.last,
      Written.unquoted(first) == nil, Written.unquoted(last) == nil,
      let opening = first.first, Written.isQuote(opening), last.last == opening
    {
      plain[0].removeFirst()
      plain[plain.count - 1].removeLast()
    }
    // A key that is too short without its marks is used with them.
    return plain.allSatisfy { $0.utf8.count >= ClusterKeys.bytesMin } ? plain : written
  }

  /// Without empty items; a text with commas is a list, too. Nil for a missing value.
  func list(_ key: String, isSecret: Bool = false) throws(ConfigurationFailure) -> [String]? {
    let name = ConfigKey(key)
    let items =
      config.stringArray(forKey: name, isSecret: isSecret)
      ?? config.string(forKey: name, isSecret: isSecret).map {
        $0.split(separator: ",").map(String.init)
      }
    guard let items else {
      let isOther =
        config.int(forKey: name, isSecret: isSecret) != nil
        || config.bool(forKey: name, isSecret: isSecret) != nil
        || config.double(forKey: name, isSecret: isSecret) != nil
        || config.intArray(forKey: name, isSecret: isSecret) != nil
      guard isOther else { return nil }
      throw ConfigurationFailure(key: key, reason: "must be texts")
    }
    // Some providers return no item for an empty text.
    let isEmptyText = items.isEmpty && config.string(forKey: name, isSecret: isSecret) != nil
    let texts = items.map { String(PlainText.Line.trimmed($0)) }.filter { !$0.isEmpty }
    guard !texts.isEmpty || items.isEmpty && !isEmptyText else {
      throw ConfigurationFailure(
        key: key,
        reason: "must not be empty: give a value, or leave it out")
    }
    return texts
  }
}
