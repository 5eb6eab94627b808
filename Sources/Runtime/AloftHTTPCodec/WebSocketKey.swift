/// How a server shows that it speaks WebSocket (RFC 6455, 4.2.2).
package enum WebSocketKey {
  /// The value of `sec-websocket-accept`.
  package static func answer(to key: String) -> String {
    Base64.encode(sha1(Array((key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").utf8)))
  }

  /// Whether `key` can be a client's: 16 bytes in base64.
  package static func isKey(_ key: String) -> Bool {
    let letters = Array(key.utf8)
    return letters.count == 24 && letters.suffix(2).elementsEqual("==".utf8)
      && letters.prefix(22).allSatisfy { Base64.alphabet.contains($0) }
  }

  /// FIPS 180-4. It guards nothing here: the protocol wants it as a sign.
  private static func sha1(_ message: [UInt8]) -> [UInt8] {
    var padded = message + [0x80]
    while padded.count % 64 != 56 { padded.append(0) }
    let bits = UInt64(message.count) * 8
    padded += (0..<8).map { UInt8(truncatingIfNeeded: bits >> (56 - 8 * UInt64($0))) }
    var hash: [UInt32] = [0x6745_2301, 0xEFCD_AB89, 0x98BA_DCFE, 0x1032_5476, 0xC3D2_E1F0]
    for start in stride(from: 0, to: padded.count, by: 64) {
      var words = (0..<16).map { word in
        padded[(start + 4 * word)..<(start + 4 * word + 4)].reduce(UInt32(0)) {
          $0 << 8 | UInt32($1)
        }
      }
      for at in 16..<80 {
        words.append(rotate(words[at - 3] ^ words[at - 8] ^ words[at - 14] ^ words[at - 16], 1))
      }
      var (a, b, c, d, e) = (hash[0], hash[1], hash[2], hash[3], hash[4])
      for at in 0..<80 {
        let (f, k): (UInt32, UInt32) =
          switch at {
          case ..<20: (b & c | ~b & d, 0x5A82_7999)
          case ..<40: (b ^ c ^ d, 0x6ED9_EBA1)
          case ..<60: (b & c | b & d | c & d, 0x8F1B_BCDC)
          default: (b ^ c ^ d, 0xCA62_C1D6)
          }
        let next = rotate(a, 5) &+ f &+ e &+ k &+ words[at]
        (a, b, c, d, e) = (next, a, rotate(b, 30), c, d)
      }
      for (at, word) in [a, b, c, d, e].enumerated() { hash[at] &+= word }
    }
    return hash.flatMap { word in (0..<4).map { UInt8(truncatingIfNeeded: word >> (24 - 8 * $0)) } }
  }

  private static func rotate(_ word: UInt32, _ count: UInt32) -> UInt32 {
    word << count | word >> (32 - count)
  }
}
