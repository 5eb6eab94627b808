/// What to say in place of the parser's message; nil if that can be shown. The parser quotes stray
/// arguments, such as the parts of a connection string without quotes.
package func withoutPassword(_ message: String) -> String? {
  let text: String = message.lowercased()
  guard text.contains("unexpected argument"), text.contains("password") || text.contains("://")
  else { return nil }
  return "an unexpected argument isn't shown, because it may contain a password: write a value "
    + "with spaces, such as a connection string after --store, in quotation marks"
}
