import AloftLinks
import AloftMembership
import Testing

/// Calls that wait for their link's credit. The receiver holds that credit until a test gives it.
@Suite(.serialized)
final class BlockedCallStories {
  private static let stream: UInt16 = 2
  private let a: Node
  private let b: Node
  /// The first bytes of the calls that b has got.
  private let arrived: Guarded<[UInt8]> = Guarded([])
  /// By its first byte, how each call has ended.
  private let ends: Guarded<[UInt8: String]> = Guarded([:])

  init() throws {
    (a, b) = try makePair { $0.answersStream = Self.stream }
    try b.on { [arrived] node in
      node.table.holdCredit(of: try #require(node.table.peer(named: "a")), stream: Self.stream)
      node.onCall = { node, _, call, bytes in
        arrived.with { $0.append(bytes[0]) }
        bytes.prefix(1).withUnsafeBytes { _ = node.table.reply(to: call, $0) }
      }
    }
    // The link takes this call whole, but has credit only for a part of it.
    try call(0, count: 2 << 20)
  }

  deinit {
    a.stop()
    b.stop()
  }

  @discardableResult
  private func call(_ mark: UInt8, count: Int = 1, timeout: UInt32 = 60_000) throws -> CallStart {
    try a.on { [ends] node in
      BlockedCalls.call(
        to: NodeID(rawValue: 2), in: node.table, kind: 0, Array(repeating: mark, count: count),
        timeout: timeout
      ) { outcome in
        let isAnswered: Bool = CallStories.Outcome(outcome) == .reply([mark])
        ends.with { $0[mark] = isAnswered ? "answered" : "in doubt" }
      } unsent: { start in
        ends.with { $0[mark] = "\(start)" }
      }
    }
  }

  private func giveCredit() throws {
    try b.on { node in
      let peer: LinkPeer = try #require(node.table.peer(named: "a"))
      node.table.giveCredit(to: peer, stream: Self.stream, bytes: nil)
    }
  }

  @Test("Calls wait in order, and those that are cancelled or overdue meanwhile never arrive")
  func order() throws {
    try call(1, count: 1 << 20)
    let cancelled: CallStart = try call(2)
    try call(3, timeout: 20)
    for mark: UInt8 in 4...9 { try call(mark, count: mark.isMultiple(of: 2) ? 1 : 300_000) }
    #expect(try call(10, count: 65 << 20) == .tooLarge)
    guard case .started(let id) = cancelled else { throw CancellationError() }
    #expect(try a.on { $0.table.cancel(id) })
    #expect(eventually { ends.now == [3: "wouldBlock"] })
    #expect(try a.on { $0.table.awaitedCalls } == 8)
    try giveCredit()
    #expect(eventually { ends.now.values.count { $0 == "answered" } == 8 })
    #expect(arrived.now == [0, 1, 4, 5, 6, 7, 8, 9])
    #expect(b.told.now.calls.dropFirst().allSatisfy { $0.timeout < 60_000 })
  }

  @Test("When the link ends, only a call that it has taken is in doubt")
  func linkEnds() throws {
    try call(1)
    try giveCreditAfterReconnection()
    #expect(ends.now == [0: "in doubt", 1: "noLink"])
    try call(2)
    #expect(eventually { ends.now[2] == "answered" })
    #expect(arrived.now == [2])
  }

  private func giveCreditAfterReconnection() throws {
    try a.on { $0.table.close(try #require($0.table.peer(named: "b")), redial: true) }
    #expect(eventually { a.told.now.up.count == 2 && b.told.now.up.count == 2 })
    try giveCredit()
  }

  @Test("A steady flow of large answers doesn't keep a waiting call out")
  func answers() throws {
    try giveCredit()
    let answer: [UInt8] = Array(repeating: 0, count: 4 << 20)
    try a.on {
      $0.onCall = { node, _, call, _ in
        answer.withUnsafeBytes { _ = node.table.reply(to: call, $0) }
      }
    }
    // Four calls are under way at any time, so that a's stream always has answers that wait.
    let asked: Guarded<Int> = Guarded(0)
    // The loop must not keep the suite, whose deinitializer waits for that loop.
    let ends: Guarded<[UInt8: String]> = ends
    func ask(_ node: Node) {
      guard ends.now[1] == nil, asked.now < 200 else { return }
      asked.with { $0 += 1 }
      _ = node.table.call(
        to: NodeID(rawValue: 1), stream: Self.stream, kind: 0,
        UnsafeRawBufferPointer(start: nil, count: 0), timeout: 60_000
      ) { _ in ask(node) }
    }
    try b.on { node in for _ in 0..<4 { ask(node) } }
    #expect(eventually { asked.now > 4 })
    try call(1)
    let before: Int = asked.now
    #expect(eventually { ends.now[1] == "answered" })
    #expect(asked.now - before < 20)
  }
}
