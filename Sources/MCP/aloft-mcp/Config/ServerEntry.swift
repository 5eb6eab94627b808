import AloftMCP

/// What restrictions need to know of a server: its names, and the tools that its entry turns off.
/// Unlike a ``ServerDefinition`` it takes effect at once, and restarts no process.
struct ServerEntry: Equatable, Sendable {
  /// A member that selects tools, as Kiro, Gemini CLI and GitHub Copilot have them.
  struct Filter: Equatable, Sendable {
    let key: String
    let patterns: [String]
    /// The member has something other than strings.
    let isMalformed: Bool
    /// What it means to restrict can't be told, so it turns off all tools.
    var isUnreadable: Bool
    let isDenial: Bool
    /// It is from beside the entries, where it may name a client's own tools.
    var isOfFile: Bool = false

    /// Nil for a member that selects no tools.
    static func isDenial(_ key: String) -> Bool? {
      switch MemberName.plain(key) {
      case "tools", "includetools", "allowedtools", "enabledtools": false
      case "disabledtools", "excludetools", "blockedtools", "disallowedtools": true
      default: nil
      }
    }

    /// Whether a pattern has a `${...}`, which is never replaced in a restriction.
    static func hasReference(_ pattern: String) -> Bool { pattern.contains("${") }
  }

  /// The name under which it is served.
  let name: String
  /// Its name in the file; nil for the server of `--command`.
  private(set) var title: String?
  private(set) var filters: [Filter] = []
  var isRefused: Bool = false

  init(name: String) { self.name = name }

  init(title: String, _ entry: JSONText) {
    name = ServerDefinition.name(for: title)
    self.title = title
    for (key, value) in entry.members where value.kind != .null {
      guard let isDenial = Filter.isDenial(key) else { continue }
      let elements: [JSONText] = value.kind == .array ? value.elements : [value]
      let patterns: [String] = elements.compactMap(\.string)
      let isMalformed: Bool = patterns.count < elements.count
      let mayName: Bool = elements.contains {
        $0.kind != .string && $0.kind != .number && $0.kind != .null
          && !EntryRestrictions.isVoid($0)
      }
      let isNoName: Bool = patterns.contains { !$0.isEmpty && !ToolPattern.isPlausible($0) }
      let isUnreadable: Bool = isDenial ? mayName || isNoName : isMalformed && patterns.isEmpty
      filters.append(
        Filter(
          key: key, patterns: patterns, isMalformed: isMalformed, isUnreadable: isUnreadable,
          isDenial: isDenial))
    }
  }

  var names: [String] { [name, title].compactMap { $0 } }

  func isNamed(by pattern: String) -> Bool { names.contains { Policy.matches(pattern, $0) } }

  func offers(tool: String) -> Bool { filter(excluding: tool) == nil }

  func filter(excluding tool: String) -> Filter? {
    filters.first { filter in
      if filter.isUnreadable { return true }
      if filter.isMalformed, filter.patterns.isEmpty { return false }
      let isListed: Bool = filter.patterns.contains {
        ToolPattern($0, isDenial: filter.isDenial).matches(tool, of: self)
      }
      return isListed == filter.isDenial
    }
  }

  /// A mistake in an entry lifts none of the filters that it had before.
  mutating func inheritFilters(from former: ServerEntry) {
    guard isRefused || filters.contains(where: \.isMalformed) else { return }
    // The former list of allowed tools stands in for one that can't be read.
    if former.filters.contains(where: { !$0.isDenial && !$0.isMalformed && $0.patterns != ["*"] }) {
      for index in filters.indices where !filters[index].isDenial {
        filters[index].isUnreadable = false
      }
    }
    add(former.filters)
  }

  mutating func add(_ more: [Filter]) { filters += more.filter { !filters.contains($0) } }
}

extension ServerEntry.Filter {
  init(besideEntries key: String, _ patterns: [String], isDenial: Bool) {
    self.init(
      key: key, patterns: patterns, isMalformed: false, isUnreadable: false, isDenial: isDenial,
      isOfFile: true)
  }
}
