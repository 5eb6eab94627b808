import AloftClientCore
import AloftLog
import AloftMembership
import AloftSession
import Testing

/// Nodes and clients of different versions understand each other only while these bytes stay as
/// they are.
struct WireFormTests {
  /// A number of eight bytes, the least one first.
  private static func long(_ least: UInt8) -> [UInt8] { [least, 0, 0, 0, 0, 0, 0, 0] }

  @Test("A question about a session, between nodes")
  func query() throws {
    let id = try #require(SessionID(high: 0x0102_0304_0506_0708, low: 9, place: 3))
    let principal = Principal(high: 1, low: 2)
    let query = SessionQuery.attach(number: 7, since: 2 << 32 | 1)
    let bytes: [UInt8] = ByteWriter.array(capacity: 0) {
      SessionWire.put(query, id, principal, loanBytesMax: nil, &$0)
    }
    let identity = [8, 7, 6, 5, 4, 3, 2, 1] + Self.long(9) + [3, 0] + Self.long(1) + Self.long(2)
    #expect(bytes == [3] + identity + Self.long(7) + [1, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0])
    let read = bytes.withUnsafeBytes { SessionWire.query($0) }
    #expect(read?.0 == query && read?.1 == id && read?.2 == principal)
    #expect(bytes.dropLast().withUnsafeBytes { SessionWire.query($0) } == nil)
  }

  @Test("The wish for a loan is in bytes that earlier releases reserve and ignore")
  func wish() throws {
    let id = try #require(SessionID(high: 1, low: 2, place: 3))
    let plain: [UInt8] = ByteWriter.array(capacity: 0) {
      SessionWire.put(.read, id, .anyone, loanBytesMax: nil, &$0)
    }
    let wishing: [UInt8] = ByteWriter.array(capacity: 0) {
      SessionWire.put(.read, id, .anyone, loanBytesMax: 256, &$0)
    }
    #expect(wishing == plain.dropLast(4) + [1, 1, 0, 0])
    #expect([plain, wishing].map { $0.withUnsafeBytes(SessionWire.loanBytesMax) } == [nil, 256])
  }

  @Test("An answer with a session's state, and one without")
  func answer() {
    let outcome = SessionOutcome(.done, version: 5, result: .event(6))
    let head = [SessionCode.done.rawValue] + Self.long(5) + Self.long(6)
    #expect(SessionWire.answer(outcome, nil) == head)
    let bytes = ([1, 2, 3] as [UInt8]).withUnsafeBytes { state in
      SessionWire.answer(
        outcome,
        SessionView(phase: .active, version: 5, firstEvent: 7, nextEvent: 8, bytes: state))
    }
    #expect(
      bytes == head + [SessionPhase.active.rawValue] + Self.long(7) + Self.long(8) + [1, 2, 3])
    bytes.withUnsafeBytes { bytes in
      let read = SessionWire.answer(bytes)
      #expect(read?.0 == outcome)
      #expect(read?.1.map { Array($0.bytes) } == [1, 2, 3])
      #expect(read?.1?.nextEvent == 8)
    }
  }

  @Test("A frame between a client and a node, whatever room there is for it", arguments: [0, 100])
  func frame(capacity: Int) {
    var frame = ByteWriter(.ping, capacity: capacity)
    frame.put(UInt32(5))
    frame.put(raw: Array(repeating: 9, count: 20))
    #expect(frame.finish() == [25, 0, 0, 0, 15, 5, 0, 0, 0] + Array(repeating: 9, count: 20))
  }

  @Test("The head of a snapshot of all sessions", arguments: [nil, 7] as [UInt8?])
  func snapshot(secret: UInt8?) {
    let key = Array(repeating: secret ?? 0, count: SessionKeys.secretBytes)
    let head = SnapshotForm.snapshotHead(secret: secret.map { _ in key }, cluster: [9, 8])
    #expect(head == [1, secret == nil ? 0 : 1, 0, 0, 2, 0, 0, 0] + key + [9, 8])
  }
}
