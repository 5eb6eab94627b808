/// A place in a stream of several topics: a cursor for each, in any order. Its text is what a page
/// passes as `?after=`.
///
/// ```swift
/// let board = try await room.read()
/// let after = try await StreamCursor([board.cursor, inbox.cursor])
/// ```
public struct StreamCursor: Hashable, Sendable, LosslessStringConvertible {
  /// The topics' cursors, sorted by their epochs.
  public let cursors: [TopicCursor]

  /// The place with these cursors.
  public init(_ cursors: [TopicCursor]) { self.cursors = cursors.sorted { $0.epoch < $1.epoch } }

  /// The place with this text, which is also that of an event's `id`; nil for any other text.
  public init?(_ description: String) {
    let parts: [Substring] = description.split(separator: ".")
    self.init(parts.compactMap { TopicCursor(String($0)) })
    guard cursors.count == parts.count else { return nil }
  }

  /// The cursors joined by dots. No character needs escaping in a URL.
  public var description: String { cursors.map(\.description).joined(separator: ".") }
}
