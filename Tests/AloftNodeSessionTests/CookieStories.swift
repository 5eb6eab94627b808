import Aloft
import AloftNode
import NodeSupport
import Testing

/// `find` with a callback, on real nodes.
@Suite(.timeLimit(.minutes(5)))
struct CookieStories {
  private struct Answer: Equatable {
    var id: SessionID?
    var state: [UInt8] = []
    var version: UInt64 = 0
    var failure: SessionFailure.Code?
    var isOnCallersLoop: Bool = true
  }

  /// Calls on that loop, or else on the task's thread. A second answer would trap.
  private static func find(
    _ text: String, as principal: Principal = .anyone, at node: TestNode, on loop: EventLoop?
  ) async throws -> Answer {
    let sessions: Sessions = patient(node)
    return try await withCheckedThrowingContinuation { task in
      let call: @Sendable () -> Void = {
        sessions.find(text, principal: principal) { id, state, version, failure in
          let answer = Answer(
            id: id, state: state.withUnsafeBytes { Array($0) }, version: id == nil ? 0 : version,
            failure: failure?.code, isOnCallersLoop: loop?.isCurrent ?? true)
          task.resume(returning: answer)
        }
      }
      guard let loop else { return call() }
      do { try loop.execute(call) } catch { task.resume(throwing: error) }
    }
  }

  private static func patient(_ node: TestNode) -> Sessions {
    var sessions: Sessions = node.node.sessions
    sessions.patience = .seconds(120)
    return sessions
  }

  private static func places(_ node: TestNode) -> [EventLoop?] { node.runtime.eventLoops + [nil] }

  @Test("A cookie finds its session and no other, at its owner and elsewhere, on any thread")
  func anywhere() async throws {
    try await withCluster(["a", "b"], eventLoops: 2) { nodes, _ in
      let sessions: Sessions = Self.patient(nodes[0])
      let ann: Principal = try await sessions.principal("ann")
      let session: Session = try await sessions.create(
        principal: ann, options: SessionOptions(durability: .durable))
      let cookie: String = try await session.text
      func expect(_ text: String, as principal: Principal, _ wanted: Answer) async throws {
        for node in nodes {
          for loop in Self.places(node) {
            #expect(try await Self.find(text, as: principal, at: node, on: loop) == wanted)
          }
        }
      }
      for state: [UInt8] in [[1, 2], []] {
        let version: UInt64 = try await session.put(state)
        try await expect(cookie, as: ann, Answer(id: session.id, state: state, version: version))
      }
      try await expect(cookie, as: sessions.principal("bob"), Answer(failure: .forbidden))
      #expect(try sessions.idNow(of: cookie) == session.id)
      for forged in ["", String(repeating: "A", count: 32), String(cookie.dropLast())] {
        try await expect(forged, as: ann, Answer(failure: .unknown))
        #expect(try sessions.idNow(of: forged) == nil)
      }
      try await session.close()
      for node in nodes {
        let answer: Answer = try await Self.find(cookie, as: ann, at: node, on: node.node.eventLoop)
        #expect([Answer(failure: .closed), Answer(failure: .unknown)].contains(answer))
      }
    }
  }

  @Test("A node that has just begun judges a cookie, and one that has ended doesn't")
  func beginningAndEnd() async throws {
    try await withCluster(["a"], eventLoops: 2) { (nodes, _) async throws in
      let node: TestNode = nodes[0]
      #expect(try await Self.find("none", at: node, on: nil) == Answer(failure: .unknown))
      await node.node.shutdown()
      for loop in Self.places(node) {
        #expect(try await Self.find("none", at: node, on: loop) == Answer(failure: .notAccepting))
      }
      #expect(throws: SessionFailure.self) { try node.node.sessions.idNow(of: "none") }
    }
  }
}
