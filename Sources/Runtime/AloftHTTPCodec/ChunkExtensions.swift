/// A place in the extensions behind a chunk's size (RFC 9112, 7.1.1). They are ignored, but only if
/// they are correct: for a proxy, a line may not end within a quoted text.
enum ChunkExtensions: Sendable {
  /// Behind the size, or behind a quoted value.
  case whole
  case beforeSemicolon
  case beforeName
  case name
  case behindName
  case beforeValue
  case token
  case quoted
  case escaped

  /// Whether the line may end here.
  var mayEnd: Bool { self == .whole || self == .name || self == .token }

  /// The place behind a byte; nil if that isn't allowed here.
  func reading(_ byte: UInt8) -> Self? {
    switch (self, Unicode.Scalar(byte)) {
    case (.quoted, "\""): .whole
    case (.quoted, "\\"): .escaped
    case (.quoted, _), (.escaped, _): byte.isText || byte == .tab ? .quoted : nil
    case (.beforeValue, "\""): .quoted
    case (.beforeValue, _): byte.isToken ? .token : byte.isBlank ? self : nil
    case (.beforeName, _): byte.isToken ? .name : byte.isBlank ? self : nil
    case (_, ";"): .beforeName
    case (.name, "="), (.behindName, "="): .beforeValue
    case (.name, _) where byte.isToken, (.token, _) where byte.isToken: self
    case (.name, _), (.behindName, _): byte.isBlank ? .behindName : nil
    case (.whole, _), (.token, _), (.beforeSemicolon, _): byte.isBlank ? .beforeSemicolon : nil
    }
  }
}
