import AloftNode
import AloftSessionClient
import Testing

@Suite(.timeLimit(.minutes(5)))
struct ClientLoginStories {
  @Test("A client lists and closes its own sessions only, and has keys, fields and time-outs")
  func logins() async throws {
    try await withClientListeners { nodes in
      let first: SessionClient = try await nodes.client("ada", at: [0])
      let second: SessionClient = try await nodes.client("ada", at: [1])
      let foreign: ClientSession = try await nodes.client("bob").create(state: [1])
      let kept: ClientSession = try await first.create()
      let other: ClientSession = try await first.create()
      #expect(try await Set(second.list()) == [kept.id, other.id])
      #expect(try await second.closeAll(except: kept.id) == 1)
      #expect(await failure { _ = try await foreign.peek().fields() } == .invalid)
      #expect(await failure { _ = try await first.session(foreign.id).peek() } == .forbidden)

      let version: UInt64 = try await kept.patch(["a": [1]], key: "k")
      #expect(try await second.session(kept.id).patch(["a": [1]], key: "k") == version)
      for number in 0..<40 { try await kept.patch(["b": nil], key: "\(number)") }
      #expect(try await kept.patch(["a": [1]], key: "k") == version)
      #expect(await failure { try await kept.patch(["a": [3]], key: "k") } == .exists)
      #expect(try await kept.publish([1], key: "k") == 1)
      try await kept.acknowledge(through: 1)
      #expect(try await kept.peek().fields() == ["a": [1]])
      let renewed: ClientSession = try await foreign.regenerate()
      #expect(try await renewed.details().state == [1] && renewed != foreign)
      #expect(await failure { _ = try await foreign.details() } == .closed)
      #expect(try await kept.read() == kept.readConfirmed())
      #expect(await failure { _ = try await foreign.readConfirmed() } == .closed)
      #expect(await failure { try await kept.append([], key: "") } == .invalid)
      #expect(await failure { try await kept.setIdleTimeout(.seconds(50 * 86_400)) } == .invalid)

      let events = try await second.session(kept.id).subscribe()
      try await kept.setLifetime(.milliseconds(50))
      #expect(await failure { for try await _ in events {} } == .closed)
    }
  }
}
