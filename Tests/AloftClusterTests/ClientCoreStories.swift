import AloftClientCore
import AloftEngine
import AloftSession
import AloftUV
import Glibc
import Testing

/// A client of sessions that no node has let in yet, and what it knows of hosts' names.
@Suite(.serialized)
struct ClientCoreStories {
  /// A client whose addresses nobody listens at, on a loop of its own.
  private func withClient(
    _ addresses: [SocketAddress], _ hosts: HostNames = .shared,
    _ body: (EventLoop, SessionClientCore) throws -> Void
  ) throws {
    var group = LoopGroupOptions()
    group.connectionsMax = 64
    let loops = try LoopGroup(group)
    defer { loops.stopAndJoin() }
    let token = try #require(
      ClientToken(principal: "user", expiry: 0, key: Array("a key of the tests'".utf8)))
    let options = ClientOptions(addresses: addresses, token: token)
    let core = try SessionClientCore(options, on: loops.loops[0], hosts: hosts)
    loops.loops[0].executeUnrefused { core.start() }
    try body(loops.loops[0], core)
  }

  private static let nowhere = SocketAddress.ip(host: "127.0.0.1", port: 1)
  private static let session = String(repeating: "A", count: 32)

  @Test("Whoever detaches before there is a connection was never attached")
  func detached() throws {
    try withClient([Self.nowhere]) { loop, core in
      let told = Guarded<[SessionCode]>([])
      let left = Guarded<Int?>(nil)
      loop.executeUnrefused {
        let access = ClientAccess(core)
        let attachment: AnyObject? = access.attach(
          Self.session, from: 0, countsAsUse: true, milliseconds: 60_000,
          { outcome, _ in told.with { $0.append(outcome.code) } }, told: { _, _ in },
          ended: { _ in })
        if let attachment { access.detach(attachment) }
        left.with { $0 = core.requests.count + core.subscriptions.count }
      }
      #expect(eventually { left.now != nil })
      #expect(left.now == 0)
      #expect(told.now == [.notAccepting])
    }
  }

  @Test("Whoever waits for an answer is told when the loop ends")
  func loopEnds() throws {
    let told = Guarded<[SessionCode]>([])
    var kept: SessionClientCore?
    try withClient([Self.nowhere]) { loop, core in
      kept = core
      let isAsked = Guarded(false)
      loop.executeUnrefused {
        for _ in 0..<3 {
          core.write(Self.session, .close, milliseconds: 60_000) { outcome in
            told.with { $0.append(outcome.code) }
          }
        }
        isAsked.with { $0 = true }
      }
      #expect(eventually { isAsked.now })
      #expect(told.now.isEmpty)
    }
    #expect(told.now == [.notAccepting, .notAccepting, .notAccepting])
    #expect(kept?.isOver == true)
  }

  @Test("A name is looked up off the loop, and again when its addresses have led to nothing")
  func names() throws {
    let asked = Guarded<[String]>([])
    let hosts = HostNames { host in
      let count = asked.with {
        $0.append(host)
        return $0.count
      }
      if count == 1 { return .failed("nobody knows it yet") }
      return .found([.ip(host: "127.0.0.\(count)", port: 0), .ip(host: "::1", port: 0)])
    }
    try withClient([.ip(host: "a.node", port: 1)], hosts) { loop, core in
      #expect(eventually { asked.now.count >= 4 })
      #expect(Set(asked.now) == ["a.node"])
      let problem = Guarded<String?>(nil)
      #expect(
        eventually {
          loop.executeUnrefused { problem.with { $0 = core.lastProblem } }
          return problem.now?.contains("refused") == true
        })
    }
  }

  @Test("The system's own names are found, with the port that was asked for")
  func localhost() throws {
    try withClient([Self.nowhere]) { loop, _ in
      let answers = Guarded<[HostNames.Answer]>([])
      for text in ["localhost:7", "127.0.0.9:8", "[::1]:9", "a..b:1"] {
        let address = try #require(SocketAddress(text: text))
        loop.executeUnrefused {
          HostNames.shared.find(address, on: loop) { answer in
            answers.with { $0.append(answer) }
          }
        }
      }
      #expect(eventually { answers.now.count == 4 })
      #expect(answers.now.contains(.found([.ip(host: "127.0.0.9", port: 8)])))
      #expect(answers.now.contains(.found([.ip(host: "::1", port: 9)])))
      let local = answers.now.contains { answer in
        guard case .found(let all) = answer else { return false }
        return all.contains(.ip(host: "127.0.0.1", port: 7))
      }
      #expect(local)
      let failed = answers.now.contains { if case .failed = $0 { true } else { false } }
      #expect(failed)
    }
  }
}
