/// One element of `allow` or `deny`: `TOOL` for the tools of any server, or `SERVER__TOOL`.
///
/// A denial may also join the two names as other programs do. A pattern that doesn't join two is
/// never about a server, or `git_*` would match all tools of the server `git`.
struct ToolPattern: Hashable {
  /// Claude Code calls a tool `mcp__SERVER__TOOL`.
  private static let clientPrefix: String = "mcp__"

  let text: String
  let isDenial: Bool

  init(_ text: String, isDenial: Bool) {
    self.text = text
    self.isDenial = isDenial
  }

  func matches(_ tool: String, of server: ServerEntry) -> Bool {
    // All readings end as the text does, which spares most calls the rest.
    if let last = tool.utf8.last, text.utf8.last != last, text.utf8.last != UInt8(ascii: "*") {
      return false
    }
    if toolParts(at: server).contains(where: { Policy.matches($0, tool) }) { return true }
    // A tool's own name may have the separator in it.
    return isDenial && Policy.matches(text, tool)
  }

  /// What it says about a server's own names of tools. Empty if it is about other servers.
  func toolParts(at server: ServerEntry) -> [String] {
    var parts: [String] = Self.qualifiedParts(text, at: server)
    if !text.contains(MergedCall.separator) { parts.append(text) }
    guard isDenial else { return parts }
    if let rest = Self.rest(of: text, after: Self.clientPrefix) {
      parts += Self.qualifiedParts(rest, at: server)
    }
    for name in server.names {
      parts += [".", "/", ":"].compactMap { Self.rest(of: text, after: name + $0) }
    }
    return parts
  }

  /// False for what was meant as a regular expression, a shell's pattern, a list or a variable.
  static func isPlausible(_ tool: String) -> Bool {
    tool.first?.isWhitespace == false && tool.last?.isWhitespace == false
      && !tool.contains { #"?[]{}()^$|\,"#.contains($0) }
  }

  private static func qualifiedParts(_ text: String, at server: ServerEntry) -> [String] {
    if let parts = MergedCall.split(text), server.isNamed(by: parts.server) { return [parts.name] }
    // A title may have the separator in it, too.
    return server.names.compactMap { rest(of: text, after: $0 + MergedCall.separator) }
  }

  private static func rest(of text: String, after prefix: String) -> String? {
    text.hasPrefix(prefix) ? String(text.dropFirst(prefix.count)) : nil
  }
}
