import AloftAtomics
import Testing

@Suite struct MillisecondTests {
  @Test("A duration is rounded up to milliseconds, on both sides of a week")
  func roundsUp() {
    let attosecond: Duration = Duration(attoseconds: 1)
    for whole: Int64 in [-5, 0, 1, 999, 18_447, 604_462_909, 604_462_910, 1 << 50] {
      let exact: Duration = .milliseconds(whole)
      #expect(exact.milliseconds == whole)
      #expect((exact - attosecond).milliseconds == whole)
      #expect((exact + attosecond).milliseconds == whole + 1)
    }
    for last: Int128 in [1 << 79, 1 << 79 + 1] {
      #expect(Duration(attoseconds: last).milliseconds == 604_462_910)
    }
  }
}
