/// A client's text, so that it can neither begin a line of a log nor flood it.
@inline(never)
package func escapedForLog(_ text: String) -> String {
  let escaped: [String] = text.unicodeScalars.prefix(1_000).map {
    $0.properties.generalCategory == .control ? $0.escaped(asASCII: true) : String($0)
  }
  return escaped.joined()
}
