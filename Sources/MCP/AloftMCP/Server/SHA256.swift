/// SHA-256 (FIPS 180-4), and the authentication of messages by it (HMAC, RFC 2104).
package enum SHA256 {
  /// The first bits of the fractions of the square roots of the first 8 primes.
  private static let beginning: InlineArray<8, UInt32> = [
    0x6A09_E667, 0xBB67_AE85, 0x3C6E_F372, 0xA54F_F53A, 0x510E_527F, 0x9B05_688C,
    0x1F83_D9AB, 0x5BE0_CD19,
  ]

  /// The same of the cube roots of the first 64.
  private static let constants: [UInt32] = [
    0x428A_2F98, 0x7137_4491, 0xB5C0_FBCF, 0xE9B5_DBA5, 0x3956_C25B, 0x59F1_11F1,
    0x923F_82A4, 0xAB1C_5ED5, 0xD807_AA98, 0x1283_5B01, 0x2431_85BE, 0x550C_7DC3,
    0x72BE_5D74, 0x80DE_B1FE, 0x9BDC_06A7, 0xC19B_F174, 0xE49B_69C1, 0xEFBE_4786,
    0x0FC1_9DC6, 0x240C_A1CC, 0x2DE9_2C6F, 0x4A74_84AA, 0x5CB0_A9DC, 0x76F9_88DA,
    0x983E_5152, 0xA831_C66D, 0xB003_27C8, 0xBF59_7FC7, 0xC6E0_0BF3, 0xD5A7_9147,
    0x06CA_6351, 0x1429_2967, 0x27B7_0A85, 0x2E1B_2138, 0x4D2C_6DFC, 0x5338_0D13,
    0x650A_7354, 0x766A_0ABB, 0x81C2_C92E, 0x9272_2C85, 0xA2BF_E8A1, 0xA81A_664B,
    0xC24B_8B70, 0xC76C_51A3, 0xD192_E819, 0xD699_0624, 0xF40E_3585, 0x106A_A070,
    0x19A4_C116, 0x1E37_6C08, 0x2748_774C, 0x34B0_BCB5, 0x391C_0CB3, 0x4ED8_AA4A,
    0x5B9C_CA4F, 0x682E_6FF3, 0x748F_82EE, 0x78A5_636F, 0x84C8_7814, 0x8CC7_0208,
    0x90BE_FFFA, 0xA450_6CEB, 0xBEF9_A3F7, 0xC671_78F2,
  ]

  package static func hash(_ message: [UInt8]) -> [UInt8] {
    var state = beginning
    let whole: Int = message.count - message.count % 64
    mix(message.span.extracting(first: whole), into: &state)
    // The rest, a set bit and the length take one block or two.
    var tail = InlineArray<128, UInt8>(repeating: 0)
    let rest: Int = message.count - whole
    for at in 0..<rest { tail[at] = message[whole + at] }
    tail[rest] = 0x80
    let end: Int = rest < 56 ? 64 : 128
    let bits = UInt64(message.count) * 8
    for at in 0..<8 { tail[end - 1 - at] = UInt8(truncatingIfNeeded: bits >> (8 * at)) }
    mix(tail.span.extracting(first: end), into: &state)
    return (0..<32).map { (at: Int) in
      let shift: Int = 24 - 8 * (at % 4)
      return UInt8(truncatingIfNeeded: state[at / 4] >> shift)
    }
  }

  package static func authenticate(_ message: [UInt8], with key: [UInt8]) -> [UInt8] {
    var block = key.count > 64 ? hash(key) : key
    block += [UInt8](repeating: 0, count: 64 - block.count)
    let inner = hash(block.map { $0 ^ 0x36 } + message)
    return hash(block.map { $0 ^ 0x5C } + inner)
  }

  private static func mix(_ blocks: Span<UInt8>, into hash: inout InlineArray<8, UInt32>) {
    assert(blocks.count.isMultiple(of: 64))
    for start in stride(from: 0, to: blocks.count, by: 64) {
      compress(blocks.extracting(start..<(start + 64)), into: &hash)
    }
  }

  private static func compress(_ block: Span<UInt8>, into hash: inout InlineArray<8, UInt32>) {
    var words = InlineArray<64, UInt32>(repeating: 0)
    for at in 0..<64 {
      let word: Int = at / 4
      words[word] = words[word] << 8 | UInt32(block[at])
    }
    for at in 16..<64 {
      let (old, new) = (words[at - 15], words[at - 2])
      let first = turn(old, 7) ^ turn(old, 18) ^ old >> 3
      let second = turn(new, 17) ^ turn(new, 19) ^ new >> 10
      let earlier: UInt32 = words[at - 16] &+ words[at - 7]
      words[at] = earlier &+ first &+ second
    }
    var h = hash
    for at in 0..<64 {
      let first = turn(h[4], 6) ^ turn(h[4], 11) ^ turn(h[4], 25)
      let choice = h[4] & h[5] ^ ~h[4] & h[6]
      let one = h[7] &+ first &+ choice &+ constants[at] &+ words[at]
      let second = turn(h[0], 2) ^ turn(h[0], 13) ^ turn(h[0], 22)
      let majority = h[0] & h[1] ^ h[0] & h[2] ^ h[1] & h[2]
      for place in (1..<8).reversed() { h[place] = h[place - 1] }
      h[0] = one &+ second &+ majority
      h[4] &+= one
    }
    for at in 0..<8 { hash[at] &+= h[at] }
  }

  private static func turn(_ word: UInt32, _ count: UInt32) -> UInt32 {
    word >> count | word << (32 - count)
  }
}
