import AloftHTTPCodec
import Testing

import struct AloftAtomics.SplitMix64

/// The searches that test many bytes at a time, beside plain ones that test each byte.
struct ScanningTests {
  private static let tokens: Set<UInt8> = Set(
    "!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ".utf8)
  private static let hosts: Set<UInt8> = Set(
    "-._~%!$&'()*+,;=:[]0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ".utf8)

  /// What differs in the searches from `start` on; nil if nothing does.
  private static func difference(in bytes: [UInt8], from start: Int, wanted: UInt8) -> String? {
    func end(before limit: Int = .max, while isSo: (UInt8) -> Bool) -> Int {
      min(start + bytes[start...].prefix(while: isSo).count, limit)
    }
    let (all, middle): (Int, Int) = (bytes.count, (start + bytes.count) / 2)
    let span: RawSpan = bytes.span.bytes
    let found: [Int] = [
      span.endOfToken(from: start), span.endOfText(from: start), span.endOfVisible(from: start),
      span.first(wanted, from: start, to: all), span.first(wanted, from: start, to: middle),
      span.endOfHost(in: start..<all), span.endOfHost(in: start..<middle),
    ]
    let plain: [Int] = [
      end(while: tokens.contains), end { $0 == 9 || $0 >= 0x20 && $0 != 0x7F },
      end { $0 > 0x20 && $0 < 0x7F }, end { $0 != wanted }, end(before: middle) { $0 != wanted },
      end(while: hosts.contains), end(before: middle, while: hosts.contains),
    ]
    return found == plain ? nil : "\(found), not \(plain), from \(start) in \(bytes)"
  }

  @Test("Each byte is judged alike in the first block, a later one and the rest")
  func everyByte() {
    for byte in UInt8.min...UInt8.max {
      for (count, place) in [(1, 0), (15, 14), (16, 0), (16, 15), (17, 16), (40, 24), (40, 39)] {
        var bytes: [UInt8] = Array(repeating: UInt8(ascii: "a"), count: count)
        bytes[place] = byte
        #expect(Self.difference(in: bytes, from: 0, wanted: byte) == nil)
        #expect(Self.difference(in: bytes, from: 0, wanted: 0) == nil)
      }
    }
  }

  @Test("Random bytes give the same places from every start", arguments: 1...4)
  func randomBytes(seed: UInt64) {
    var dice = SplitMix64(seed: seed)
    let usual: [UInt8] = Array("azAZ-09_".utf8)
    for _ in 0..<100 {
      let bytes: [UInt8] = (0..<Int.random(in: 0...70, using: &dice)).map { _ in
        Int.random(in: 0..<12, using: &dice) == 0
          ? .random(in: 0...255, using: &dice) : usual[.random(in: usual.indices, using: &dice)]
      }
      let wanted: UInt8 = bytes.randomElement(using: &dice) ?? 0
      for start in 0...bytes.count {
        #expect(Self.difference(in: bytes, from: start, wanted: wanted) == nil)
      }
    }
  }

  @Test("A name matches with any letter as a capital, and with no other byte changed")
  func names() {
    for text: StaticString in ["host", "close", "100-continue", "https://", "transfer-encoding"] {
      let (small, capitals) = (Array("\(text)".utf8), Array("\(text)".uppercased().utf8))
      for place in small.indices {
        let matches: [UInt8] = (UInt8.min...UInt8.max).filter { byte in
          var bytes: [UInt8] = [0] + small
          bytes[1 + place] = byte
          return bytes.span.bytes.holds(text, at: 1..<bytes.count)
        }
        #expect(Set(matches) == [small[place], capitals[place]])
      }
    }
  }

  private static func plainCookie(named name: String, in lines: [String]) -> String? {
    func trimmed(_ text: Substring) -> String {
      let isBlank: (Character) -> Bool = { $0 == " " || $0 == "\t" }
      return String(text.drop(while: isBlank).reversed().drop(while: isBlank).reversed())
    }
    for pair in lines.flatMap({ $0.split(separator: ";") }) {
      guard let sign = pair.firstIndex(of: "="), trimmed(pair[..<sign]) == name else { continue }
      return trimmed(pair[sign...].dropFirst())
    }
    return nil
  }

  @Test("Random cookies give the same values", arguments: 1...4)
  func randomCookies(seed: UInt64) {
    var dice = SplitMix64(seed: seed)
    let parts: [String] = ["sid", "sid=", "s", "=", ";", "; ", " ", "\t", "ü", "0123456789abcde"]
    var found: Int = 0
    for _ in 0..<300 {
      let lines: [String] = (0..<Int.random(in: 1...2, using: &dice)).map { _ in
        (0..<Int.random(in: 0...12, using: &dice))
          .map { _ in parts[.random(in: parts.indices, using: &dice)] }.joined()
      }
      var fields = HTTPFields()
      for line in lines { fields.add("cookie", line) }
      fields.add("after", "x=1; sid=no")
      let head = HTTPRequestHead(method: .get, target: "/", fields: fields)
      for name in ["sid", "s", "", "ü", " sid", "sid=", "s;s"] {
        let value: String? = head.cookie(named: name)
        #expect(value == Self.plainCookie(named: name, in: lines), "\(name) in \(lines)")
        found += value == nil ? 0 : 1
      }
    }
    #expect(found > 100)
  }
}
