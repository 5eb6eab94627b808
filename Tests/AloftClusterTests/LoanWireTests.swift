import AloftClientCore
import AloftCluster
import AloftMembership
import AloftSession
import TestSupport
import Testing

/// The bytes of loans, which nodes of later releases have to understand.
struct LoanWireTests {
  private static func long(_ least: UInt8) -> [UInt8] { [least, 0, 0, 0, 0, 0, 0, 0] }

  private static let loan: [UInt8] = [0xFF] + long(1) + long(2) + long(3) + long(4)
  private static let outcome: [UInt8] = [SessionCode.conflict.rawValue] + long(5) + long(6)
  private static let copy: [UInt8] = [0] + long(7) + long(0) + [SessionPhase.active.rawValue]
  private static let answer: [UInt8] = loan + outcome + copy + long(8) + long(9) + [10, 11]

  /// Nil if the bytes are refused.
  private static func rewritten(_ bytes: [UInt8]) -> [UInt8]? {
    bytes.withUnsafeBytes { bytes in
      LoanWire.answer(bytes).map { answer in
        #expect(UInt16(exactly: answer.copy.nextEvent - answer.copy.firstEvent) != nil)
        return ByteWriter.array(capacity: bytes.count) { LoanWire.put(answer, &$0) }
      }
    }
  }

  @Test("An answer with a loan can't be taken for one without")
  func answer() {
    Self.answer.withUnsafeBytes { bytes in
      let read: LoanWire.Answer? = LoanWire.answer(bytes)
      let holder = Incarnation(rawValue: 3)
      #expect(read?.loan == SessionLoan(number: 1, term: 2, holder: holder, endsAtMs: 4))
      #expect(read?.outcome == SessionOutcome(.conflict, version: 5, rawNumber: 6))
      #expect(read?.copy.summary == .init(phase: .active, version: 7, firstEvent: 8, nextEvent: 9))
      #expect(SessionWire.answer(bytes)?.0 == nil)
    }
    #expect(Self.rewritten(Self.answer) == Self.answer)
  }

  @Test("Damaged bytes are refused, or give a copy that the cache can take")
  func damage() {
    var random = SeededRandom(seed: 1)
    var taken: Int = 0
    for length in 0..<Self.answer.count - 2 {
      #expect(Self.rewritten(Array(Self.answer.prefix(length))) == nil)
    }
    for _ in 0..<20_000 {
      var bytes: [UInt8] = Self.answer
      for _ in 0..<Int.random(in: 1...4, using: &random) {
        bytes[Int.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random)
      }
      guard let again: [UInt8] = Self.rewritten(bytes) else { continue }
      taken += 1
      #expect(again.count == bytes.count && Self.rewritten(again) == again)
    }
    #expect((1_000..<19_000).contains(taken))
  }

  @Test("A holder's write names its loan and its own kind")
  func write() {
    let bytes: [UInt8] = Self.long(9) + [6, 1, 2]
    let read = bytes.withUnsafeBytes { LoanWire.write($0).map { ($0.0, $0.1, Array($0.2)) } }
    #expect(read?.0 == 9 && read?.1 == 6 && read?.2 == [1, 2])
    #expect(bytes.prefix(8).withUnsafeBytes { LoanWire.write($0)?.loan } == nil)
  }
}
