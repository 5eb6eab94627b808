import Aloft
import AloftNode
import AloftSessionClient
import Foundation
import Testing

/// A client with a prefix token acts for the principals that begin with it, and for no others.
@Suite(.serialized)
struct PrefixStories {
  private let durable = SessionOptions(durability: .durable)

  private func options(_ prefix: String, _ nodes: ListenerNodes) throws -> SessionClientOptions {
    var options: SessionClientOptions = try nodes.options("any", at: [0])
    options.token = try Node.clientToken(forPrefix: prefix, key: ListenerNodes.key)
    return options
  }

  @Test("A prefix isn't empty, and ends in a separator", arguments: ["", "user-1", "ü", "a/ "])
  func invalidPrefix(prefix: String) {
    #expect(throws: NodeFailure.self) {
      try Node.clientToken(forPrefix: prefix, key: ListenerNodes.key)
    }
  }

  @Test("Each call acts for the named principal, at any session's owner")
  func calls() async throws {
    try await withClientListeners { _ in
    } _: { nodes in
      let client: SessionClient = try await nodes.client(options("login/", nodes))
      let (ada, bob) = (client.acting(as: "login/ada"), client.acting(as: "login/bob"))
      let own: Sessions = nodes.nodes[1].sessions
      var ids: Set<String> = []
      for number in 0..<12 {
        let session: ClientSession = try await ada.create(state: [1], name: "cart \(number)")
        ids.insert(session.id)
        try await session.update { $0.append(2) }
        try await session.publish([3])
        let found = try await own.find(session.id, principal: own.principal("login/ada"))
        #expect(found?.contents.state == [1, 2])
        #expect(try await session.readConfirmed().state == [1, 2])
        #expect(try await session.subscribe().first { _ in true }?.bytes == [3])
        // The second read can come from the cache of the connection's loop.
        for _ in 0..<2 { #expect(try await session.read().state == [1, 2]) }
        let stolen: ClientSession = bob.session(session.id)
        #expect(await failure { _ = try await stolen.read() } == .forbidden)
        #expect(await failure { try await stolen.update { $0 = [] } } == .forbidden)
        #expect(await failure { _ = try await stolen.subscribe() } == .forbidden)
      }
      #expect(try await Set(ada.list()) == ids)
      #expect(try await bob.list().isEmpty)
      await bob.close()
      #expect(try await ada.closeAll() == ids.count)
      #expect(await client.statistics().connections == 1)
    }
  }

  @Test("A name without the prefix is denied, and so is a request without a name")
  func names() async throws {
    try await withClientListener { nodes in
      let owner: SessionClient = try await nodes.client("user-10", at: [0])
      let id: String = try await owner.create(state: [1], options: durable).id
      let client: SessionClient = try await nodes.client(options("user-1/", nodes))
      let names: [String] = [
        "user-10", "user-1", "", "user-1/" + String(repeating: "x", count: 249),
      ]
      for acting in names.map(client.acting(as:)) + [client, owner.acting(as: "user-1/a")] {
        #expect(await failure { _ = try await acting.find(id) } == .denied)
        #expect(await failure { try await acting.session(id).put([]) } == .denied)
        #expect(await failure { _ = try await acting.session(id).subscribe() } == .denied)
        #expect(await failure { _ = try await acting.create(options: durable) } == .denied)
        #expect(await failure { _ = try await acting.list() } == .denied)
      }
      #expect(try await owner.acting(as: "user-10").find(id)?.contents.state == [1])
    }
  }

  @Test("A token for the principal `login/` can't be rewritten into one for that prefix")
  func rewritten() async throws {
    try await withClientListener { nodes in
      var options: SessionClientOptions = try nodes.options("login/", at: [0])
      options.token = options.token.replacingOccurrences(of: "aloft1-", with: "aloftp1-")
      #expect(await nodes.attempt(options) == .denied)
    }
  }

  @Test("All tokens with a prefix have one share of the connections")
  func share() async throws {
    try await withClientListener {
      $0.principalLimits.clients = 1
    } _: { nodes in
      _ = try await nodes.client(options("login/", nodes))
      var later: SessionClientOptions = try options("login/", nodes)
      later.token = try await nodes.nodes[0].clientToken(
        forPrefix: "login/", validFor: .seconds(3_600))
      await nodes.expectRefusal(later, "tooMany")
      #expect(try await nodes.attempt(nodes.options("login/", at: [0])) == nil)
    }
  }
}
