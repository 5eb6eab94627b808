import AloftLinks
import Glibc
import Testing

/// Links whose counters come round: all arrives, once, in order, and answers find their callers.
@Suite(.serialized) struct LinkCounterStories {
  /// Messages wait with 48 bits of their number, and calls have 32 for each place.
  static let rounds: [UInt64] = [1 << 32, 1 << 48]

  @Test(
    "Messages of all lengths, those that had to wait too, on either kind of stream",
    arguments: rounds, [UInt16(1), LinkStream.acknowledged | 1])
  func messages(round: UInt64, stream: UInt16) throws {
    let (a, b) = try makePair {
      $0.firstNumber = round - 50
      $0.creditBytes = 1 << 18
    }
    defer { [a, b].forEach { $0.stop() } }
    // Every tenth travels in fragments, and what comes behind it waits.
    let lengths = (0..<200).map { $0 % 10 == 0 ? 100_000 : 1_000 + $0 }
    let sent = Guarded(0)
    while sent.now < lengths.count {
      try a.on { node in
        let peer = node.table.peer(named: "b")!
        while sent.now < lengths.count {
          let result = drawn(lengths[sent.now], sent.now).withUnsafeBytes {
            node.table.send(to: peer, stream: stream, kind: 0, $0)
          }
          guard result == .accepted else { return }
          sent.with { $0 += 1 }
        }
      }
      if sent.now < lengths.count { usleep(200) }
    }
    #expect(eventually { b.told.now.messages.count >= lengths.count })
    let got = b.told.now.messages
    #expect(got.map(\.bytes.count) == lengths)
    #expect(
      got.enumerated().allSatisfy { $0.element.bytes == drawn(lengths[$0.offset], $0.offset) })
    #expect(a.told.now.down.isEmpty && b.told.now.down.isEmpty)
  }

  @Test(
    "Messages that were not confirmed when the link ended come by the next one", arguments: rounds)
  func newLink(round: UInt64) throws {
    let (a, b) = try makePair { $0.firstNumber = round - 5 }
    defer { [a, b].forEach { $0.stop() } }
    let stream = LinkStream.acknowledged | 1
    for number in 0..<10 {
      #expect(try a.send(to: "b", stream: stream, [UInt8(number)]) == .accepted)
    }
    try a.on { $0.table.close($0.table.peer(named: "b")!, redial: true) }
    #expect(eventually { a.told.now.up.count == 2 && b.told.now.up.count == 2 })
    for number in 10..<20 {
      #expect(try a.send(to: "b", stream: stream, [UInt8(number)]) == .accepted)
    }
    #expect(eventually { b.told.now.messages.count >= 20 })
    #expect(b.told.now.messages.map(\.bytes) == (0..<20).map { [UInt8($0)] })
  }

  @Test("Calls, one behind the other in the same place", arguments: rounds)
  func calls(round: UInt64) throws {
    let (a, b) = try makePair { $0.firstNumber = round - 5 }
    defer { [a, b].forEach { $0.stop() } }
    for number in 0..<20 {
      let answer = Guarded<[UInt8]?>(nil)
      try a.on { node in
        let start = [UInt8(number)].withUnsafeBytes {
          node.table.call(to: .init(rawValue: 2), stream: 2, kind: 1, $0, timeout: 10_000) {
            guard case .reply(let bytes) = $0 else { return }
            let got = Array(bytes)
            answer.with { $0 = got }
          }
        }
        if case .started = start {} else { Issue.record("\(start)") }
      }
      #expect(eventually { answer.now == [UInt8(number)] })
    }
  }
}
