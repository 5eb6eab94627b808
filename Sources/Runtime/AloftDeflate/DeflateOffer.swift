/// An offer of permessage-deflate, and what is answered (RFC 7692, 7.1).
struct DeflateOffer: Hashable {
  /// The client can't read what refers to an earlier message.
  private(set) var serverForgets = false
  /// Bits of the longest distance that the client can look back: 9 to 15.
  var windowBits: Int { askedWindowBits ?? 15 }
  /// Whatever the client has asked for is repeated in the answer, also 15.
  private var askedWindowBits: Int?

  /// Nil for another extension, and for an offer that can't be met.
  init?(_ text: Substring) {
    let parts = text.split(separator: ";", omittingEmptySubsequences: false).map(\.trimmed)
    guard let name = parts.first, name.lowercased() == "permessage-deflate" else { return nil }
    var seen: Set<String> = []
    for part in parts.dropFirst() {
      let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      let name = pair.first.map { $0.trimmed.lowercased() } ?? ""
      let value = pair.count > 1 ? pair[1].trimmed.unquoted : nil
      guard seen.insert(name).inserted else { return nil }
      switch name {
      case "server_no_context_takeover" where value == nil: serverForgets = true
      // The client may do so; it needs no answer.
      case "client_no_context_takeover" where value == nil: break
      case "server_max_window_bits":
        // zlib can't write for a window of 8 bits.
        guard let value, let bits = Self.bits(value), bits > 8 else { return nil }
        askedWindowBits = bits
      case "client_max_window_bits": if let value, Self.bits(value) == nil { return nil }
      default: return nil
      }
    }
  }

  private static func bits(_ text: Substring) -> Int? {
    guard let first = text.utf8.first, first != UInt8(ascii: "0"), let bits = Int(text),
      8...15 ~= bits
    else { return nil }
    return bits
  }

  /// - Parameter keepsContext: whether messages may refer to earlier ones.
  func answer(keepsContext: Bool) -> String {
    var text = "permessage-deflate"
    if serverForgets || !keepsContext { text += "; server_no_context_takeover" }
    if !keepsContext { text += "; client_no_context_takeover" }
    if askedWindowBits != nil { text += "; server_max_window_bits=\(windowBits)" }
    return text
  }
}

extension Substring {
  fileprivate var trimmed: Substring {
    let blanks: Set<Character> = [" ", "\t"]
    guard let first = firstIndex(where: { !blanks.contains($0) }),
      let last = lastIndex(where: { !blanks.contains($0) })
    else { return "" }
    return self[first...last]
  }

  /// A value may be in quotes.
  fileprivate var unquoted: Substring {
    count >= 2 && first == "\"" && last == "\"" ? dropFirst().dropLast() : self
  }
}
