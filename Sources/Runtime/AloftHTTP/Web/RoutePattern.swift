import AloftHTTPCodec

/// A route's path, such as `/notes/:id` or `/files/*`, after parsing.
struct RoutePattern: Sendable {
  private(set) var segments: [PathTree.Segment] = []
  /// The names of the parameters and of the wildcard, with the positions of their segments.
  private var names: [(name: String, position: Int)] = []

  /// A pattern without parameters, for the responses that the router makes itself.
  init() {}

  /// Traps if `path`, which begins with a slash, isn't a valid pattern.
  init(_ path: String) {
    for part in path.split(separator: "/", omittingEmptySubsequences: false).dropFirst() {
      guard segments.last != .wildcard else {
        fatalError("HTTPRouter: the wildcard must be the last segment of \"\(path)\"")
      }
      let (segment, name): (PathTree.Segment, Substring?) = Self.parse(part)
      guard part == "*" || part == "**" || !(name ?? part).contains(where: "*{}?#".contains),
        name?.isEmpty != true
      else {
        fatalError(
          "HTTPRouter: \"\(part)\" in \"\(path)\" must be a literal, :name, {name}, * or {name...}")
      }
      if let name: String = name.map(String.init) {
        guard !names.contains(where: { $0.name == name }) else {
          fatalError("HTTPRouter: \"\(path)\" has two parameters named \(name); rename one")
        }
        names.append((name, segments.count))
      }
      segments.append(segment)
    }
  }

  private static func parse(_ part: Substring) -> (PathTree.Segment, name: Substring?) {
    if part == "*" || part == "**" { return (.wildcard, "*") }
    if part.hasPrefix(":") { return (.parameter, part.dropFirst()) }
    guard part.hasPrefix("{"), part.hasSuffix("}") else {
      return (.literal(URLEncoding.decode(Array(part.utf8)[...])), nil)
    }
    let name: Substring = part.dropFirst().dropLast()
    return name.hasSuffix("...") ? (.wildcard, name.dropLast(3)) : (.parameter, name)
  }

  /// Returns the decoded parameters of a request whose path matches this pattern.
  func parameters(of head: HTTPRequestHead) -> [(name: String, value: String)] {
    names.map { name, position in
      let encoded: ArraySlice<UInt8> =
        segments[position] == .wildcard ? rest(of: head) : head.pathSegment(at: position)
      return (name, URLEncoding.text(encoded))
    }
  }

  /// Returns the part of a request's path that the wildcard matches, as it was sent.
  func rest(of head: HTTPRequestHead) -> ArraySlice<UInt8> {
    head.path(fromSegment: segments.count - 1)
  }
}
