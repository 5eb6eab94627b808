import AloftSystem
import Testing

/// Times and bytes as texts, some of which are stored or signed.
struct FormattingTests {
  @Test func times() {
    #expect(TimeOfDay.text(951_782_405_999) == "2000-02-29 00:00:05 UTC")
    let time = timespec(tv_sec: 784_111_777, tv_nsec: 40_999_999)
    #expect(TimeOfDay.timestamp(time) == "1994-11-06T08:49:37.040Z")
  }

  @Test func bytes() {
    let bytes: [UInt8] = [0, 0x0A, 0x41, 0x9F, 0xFF]
    #expect(bytes.hexadecimal == "000a419fff" && UInt32(0xA1B).hexadecimal == "00000a1b")
    #expect(bytes.percentEncoded { $0 == 0x41 } == "%00%0AA%9F%FF")
  }
}
