import AloftMembership
import AloftSession
import Testing

/// Snapshots, nodes, clients and programs of earlier releases have these numbers, so they must stay
/// as they are.
struct OutcomeFormTests {
  private static let reasons: [(reason: SessionReason, code: UInt8, number: UInt64)] = [
    (.keyTaken(lastEvent: nil), 2, 1),
    (.keyTaken(lastEvent: 9), 2, 9),
    (.tooLarge(limit: 9), 7, 9),
    (.outboxFull(limit: 9), 8, 9),
    (.badNumber(lastEvent: 9), 11, 9),
    (.principalFull(limit: 9), 13, 9),
    (.storeFull(limit: 9), 14, 9),
    (.weaker(voters: 2), 15, 2),
    (.moved(to: NodeID(rawValue: 9)), 16, 9),
    (.notReady(waitMs: 9), 17, 9),
    (.lent, 17, 0xFFFF_FFFF_FFFF_FFFF),
    (.queueFull(count: 0xF_FFFF), 19, 0xF_FFFF),
    (.memoryFull(limit: 0x10_0000), 19, 0x10_0000),
    (.memoryFull(limit: 0x1_0000_0000), 19, 0x1_0000_0000),
    (.diskLow, 19, 4_294_967_295),
    (.keysFull, 19, 4_294_967_294),
    (.statesFull, 19, 4_294_967_293),
    (.attachmentsFull(limit: 9), 20, 9),
    (.unresolvable, 21, 1),
    (.outcomeForgotten, 21, 2),
    (.fenced, 18, 1),
    (.notCovered, 6, 1),
  ]

  private static let results: [(result: SessionResult, number: UInt64)] = [
    (.empty, 0),
    (.event(9), 9),
    (.firstEvent(9), 9),
    (.receipt(PublicationReceipt(count: 3, lastEvent: 9)), 0x0003_0000_0000_0009),
    (.remainingLifetime(ms: 9), 9),
    (.creation(9), 9),
    (.topic(isAtTwin: false, latestProof: nil), 0),
    (.topic(isAtTwin: true, latestProof: nil), 1),
    (.attachment(9), 9),
  ]

  /// An outcome with the version 5.
  private static func bytes(_ code: UInt8, _ number: UInt64) -> [UInt8] {
    let digits: [UInt8] = (0..<8).map { UInt8(truncatingIfNeeded: number >> UInt64(8 * $0)) }
    return [code, 5, 0, 0, 0, 0, 0, 0, 0] + digits
  }

  @Test("Each reason has its code and its number")
  func reasonBytes() throws {
    for (reason, code, number) in Self.reasons {
      let bytes: [UInt8] = Self.bytes(code, number)
      #expect(SessionOutcome(because: reason, version: 5).bytes == bytes)
      let read = try SessionOutcome(bytes: bytes)
      #expect(read.reason == reason)
      #expect(read.isLent == (reason == .lent))
    }
  }

  @Test("Each result has its number")
  func resultBytes() throws {
    for (result, number) in Self.results {
      let bytes: [UInt8] = Self.bytes(0, number)
      #expect(SessionOutcome(.done, version: 5, result: result).bytes == bytes)
      #expect(try SessionOutcome(bytes: bytes).result == result)
    }
    let receipt = PublicationReceipt(count: 0xFFFF, lastEvent: 0xFFFF_FFFF_FFFF)
    #expect(SessionResult.receipt(receipt).receipt == receipt)
  }

  @Test("Any number of another release is kept, and each failure has a sentence")
  func unknownNumbers() throws {
    let numbers: [UInt64] = [0, 1, 2, 3, 256, 0xFFFF_FFFC, 1 << 63, .max]
    for code in SessionCode.allCases {
      for number in numbers {
        let bytes: [UInt8] = Self.bytes(code.rawValue, number)
        let outcome = try SessionOutcome(bytes: bytes)
        #expect(outcome.bytes == bytes)
        #expect((outcome.sentence(durable: "") == nil) == outcome.isDone)
      }
    }
    // The router repeats only an `uncertain` that has no reason.
    #expect(try SessionOutcome(bytes: Self.bytes(21, 3)).reason == .unresolvable)
    #expect(SessionOutcome(.uncertain).reason == nil)
  }

  @Test("An outcome is three words, and is copied without counting references")
  func layout() {
    #expect(MemoryLayout<SessionOutcome>.stride == 24)
    #expect(_isPOD(SessionOutcome.self))
  }
}
