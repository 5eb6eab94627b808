import AloftHTTPCodec
import CAloftSystem
import Testing

import struct AloftAtomics.SplitMix64

/// The vector validator agrees with the standard library's, with and without AVX2.
struct UTF8ValidationTests {
  /// The bytes at which the rules of RFC 3629 change.
  private static let edges: [UInt8] = [
    0x41, 0x7F, 0x80, 0x8F, 0x90, 0x9F, 0xA0, 0xBF, 0xC0, 0xC1, 0xC2, 0xDF, 0xE0, 0xE1, 0xEC, 0xED,
    0xEE, 0xEF, 0xF0, 0xF1, 0xF3, 0xF4, 0xF5, 0xFF,
  ]

  private static func agrees(on bytes: [UInt8]) -> Bool {
    var expected: (count: Int, isTruncated: Bool) = (bytes.count, false)
    do throws(UTF8.ValidationError) {
      _ = try UTF8Span(validating: bytes.span)
    } catch {
      let isAtEnd: Bool = error.byteOffsets.upperBound == bytes.count
      expected = (error.byteOffsets.lowerBound, isAtEnd && error.kind == .truncatedScalar)
    }
    let prefix: Int = aloft__utf8_prefix(bytes, bytes.count)
    // The lower bound shows that valid text isn't left to the slow validator.
    return bytes.span.validUTF8Prefix == expected
      && (expected.count - 132...expected.count).contains(prefix)
      && aloft__utf8_prefix_portable(bytes, bytes.count) == prefix
  }

  @Test("Every sequence of four edge bytes", arguments: [0, 126, 254])
  func sequences(offset: Int) {
    var bytes: [UInt8] = Array(repeating: 0x61, count: 400)
    var wrong: [[UInt8]] = []
    let count: Int = Self.edges.count
    for number in 0..<count * count * count * count {
      var rest: Int = number
      for index in offset..<offset + 4 {
        bytes[index] = Self.edges[rest % count]
        rest /= count
      }
      if !Self.agrees(on: bytes) { wrong.append(Array(bytes[offset..<offset + 4])) }
    }
    #expect(wrong.prefix(3).isEmpty)
  }

  @Test("Random text, which is damaged or cut at a random place")
  func randomText() {
    var random = SplitMix64(seed: 1)
    func below(_ limit: Int) -> Int { Int(random.next() % UInt64(limit)) }
    for round in 0..<5_000 {
      var text: String = ""
      for _ in 0..<1 + below(400) {
        let limit: Int = [0x80, 0x800, 0x1_0000, 0x11_0000][below(1 + round % 4)]
        text.unicodeScalars.append(Unicode.Scalar(below(limit)) ?? "?")
      }
      var bytes: [UInt8] = Array(text.utf8)
      #expect(Self.agrees(on: bytes), "round \(round)")
      #expect(Self.agrees(on: Array(bytes[..<below(bytes.count)])), "round \(round)")
      bytes[below(bytes.count)] = Self.edges[below(Self.edges.count)]
      #expect(Self.agrees(on: bytes), "round \(round)")
    }
  }
}
