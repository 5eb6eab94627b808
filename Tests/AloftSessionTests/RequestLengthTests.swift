import AloftMembership
import AloftSession
import Testing

/// Queues count a request by its length, which is computed apart from its encoding.
struct RequestLengthTests {
  private static func creations() -> [SessionOperation] {
    var all: [SessionOptions] = Array(repeating: SessionOptions(), count: 5)
    all[1].idleTimeoutMs = 77
    all[2].lifetimeMs = 77
    all[3].stateMax = 77
    all[4].isStrict = true
    return all.map { .create($0, name: [1, 2], state: [3]) }
  }

  @Test("A request's length is that of its bytes", arguments: [false, true])
  func length(hasFullHead: Bool) {
    let long: [UInt8] = Array(repeating: 7, count: 300)
    let others: [SessionOperation] = [
      .create(SessionOptions(), name: long, state: long), .put(long), .append([]), .publish([1]),
      .patch([SessionField(name: long, value: [1]), SessionField(name: [2], value: nil)]),
      .setPhase(.closed), .acknowledge(through: 1), .setIdleTimeout(milliseconds: 1),
      .setLifetime(milliseconds: 1, isFirm: true), .close, .releaseOutcomes,
    ]
    for operation in Self.creations() + others {
      var request = SessionRequest(
        id: SessionID(high: 1, low: 2, slot: Slot(rawValue: 3)),
        principal: hasFullHead ? Principal(high: 4, low: 5) : .anyone, key: hasFullHead ? 6 : 0,
        expected: hasFullHead ? 7 : nil, operation: operation)
      #expect(request.byteCount == request.bytes.count)
      request.sequence.writer = 1
      #expect(request.byteCount == request.bytes.count)
      request.sequence.repeatedSince = 1
      #expect(request.byteCount == request.bytes.count)
    }
  }
}
