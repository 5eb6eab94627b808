import AloftMCP

extension String {
  /// Decodes UTF-8 text from base64 or base64url, with or without padding.
  init?(base64 text: Substring) {
    let letters = String(text.map { $0 == "-" ? "+" : $0 == "_" ? "/" : $0 })
    let padding = String(repeating: "=", count: (4 - letters.utf8.count % 4) % 4)
    let field: String = "=?base64?\(letters)\(padding)?="
    self = MirroredHeaders.decode(field)
    if self == field { return nil }
  }
}
