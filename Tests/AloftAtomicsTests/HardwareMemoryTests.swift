import AloftAtomics
import Testing
import struct TestSupport.SeededRandom

/// The model checker sees only loads of single words, so the vector loads are compared with those.
@Suite struct HardwareMemoryTests {
  @Test("Low halves match in any of six words, and nothing else does", arguments: 0..<2)
  func lowHalves(first: Int) {
    var random = SeededRandom(seed: 3)
    var words: [UInt] = Array(repeating: 0, count: 8)
    for places in UInt(0)..<256 {
      let value = UInt32(truncatingIfNeeded: random.next())
      for place in words.indices {
        let difference: UInt32 = places >> place & 1 == 1 ? 0 : 1 << (random.next() % 32)
        words[place] = UInt(value) << 32 | UInt(value ^ difference)
      }
      let matches = words.withUnsafeMutableBytes {
        HardwareMemory(base: $0.baseAddress!).matchLowHalves(first, value)
      }
      #expect(matches == places >> first & 0x3f)
    }
  }
}
