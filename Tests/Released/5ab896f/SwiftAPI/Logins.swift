import Aloft
import AloftNode
import AloftNodeJSON
import AloftSessionClient

private let day: Duration = .seconds(86_400)

private func loginOptions() -> SessionOptions {
  var options = SessionOptions(lifetime: day, isFirm: true, durability: .durable)
  options.hasStrictKeys = true
  return options
}

private func isNearlyADay(_ left: Duration?) -> Bool {
  left.map { $0 > day - .seconds(3_600) && $0 < day + .seconds(3_600) } == true
}

func failure(of body: () async throws -> Void) async -> SessionFailure.Code? {
  (await thrown(by: body) as? SessionFailure)?.code
}

/// What `ClusterSession` has gained: keys of updates, strict keys, and details. It ends with the
/// field "theme" as the state.
private func keysAndDetails(_ session: some ClusterSession) async throws {
  let first = try await session.update(key: "update") { state in
    state = bytes("1")
    return "done"
  }
  let again = try await session.update(key: "update") { state in
    state = bytes("9")
    return "done again"
  }
  check(first.result == "done" && again.result == nil, "a repeated update has no result")
  check(again.version == first.version, "and the first one's version")
  for expected in [2, nil] {
    let counted = try await session.update(key: "json", else: 0) { (count: inout Int) -> Int in
      count += 1
      return count
    }
    check(counted.result == expected, "an update of JSON")
  }
  let event: UInt64 = try await session.publish(json: [1], key: "event")
  check(try await session.publish(json: [1], key: "event") == event, "a repeated event")
  check(
    await failure { _ = try await session.publish(json: [2], key: "event") } == .exists, "strict")

  try await session.put([], key: "clear")
  let version: UInt64 = try await session.patch(["theme": [4]], key: "patch")
  let details: SessionDetails = try await session.details()
  check(try details.fields() == ["theme": [4]] && !details.state.isEmpty, "the state")
  check(details.version == version, "the version")
  check(details.idleTimeout == .seconds(600) && isNearlyADay(details.remainingLifetime), "limits")
  let year2020: Duration = .seconds(1_577_836_800)
  check(details.createdAt.map { $0 > year2020 && $0 <= details.lastUsedAt } == true, "the times")
}

func logins(_ sessions: Sessions) async throws {
  let ann: Principal = try await sessions.principal("ann")
  let bob: Principal = try await sessions.principal("bob")
  check(try await sessions.find(named: "cart", principal: ann) == nil, "a name that is free")
  let (session, contents, isNew) = try await sessions.findOrCreate(
    named: "cart", state: [1], principal: ann, idleTimeout: .seconds(600), options: loginOptions())
  let second = try await sessions.findOrCreate(
    named: "cart", state: [9], principal: ann, options: loginOptions())
  check(isNew && contents.state == [1], "a new session")
  check(!second.isNew && second.contents.state == [1], "and one that exists")
  let text: String = try await session.text
  check(try await sessions.find(text, principal: ann)?.contents.state == [1], "found by its text")
  check(try await sessions.find(named: "cart", principal: ann)?.session.id == session.id, "by name")
  check(try await sessions.session(text: text, principal: ann)?.id == session.id, "not read")
  check(try await sessions.session(named: "cart", principal: ann).id == session.id, "nor by name")
  check(try await sessions.session(text: "no cookie") == nil, "a text that isn't the cluster's")
  check(
    await failure { _ = try await sessions.find(text, principal: bob) } == .forbidden, "another's")

  try await keysAndDetails(session)
  let renewed: Session = try await session.regenerate(principal: bob)
  let (state, lifetime) = try await renewed.peekWithLifetime()
  check(try state.fields() == ["theme": [4]] && isNearlyADay(lifetime), "what a new ID keeps")
  check(try await sessions.find(text, principal: ann) == nil, "the former one has ended")
  check(try await sessions.listAll(principal: bob) == [renewed.id], "its new principal")
}

func clients(of node: Node, in runtime: Runtime) async throws {
  guard let address: SocketAddress = await node.sessionAddress else {
    return check(false, "an address for clients")
  }
  var options = SessionClientOptions(
    addresses: [address], token: try await node.clientToken(for: "eve", validFor: nil))
  options.patience = patience
  options.silence = .seconds(30)
  let client = try await SessionClient.connect(runtime, options, within: patience)
  check(try await client.find(named: "basket") == nil, "a name that is free")
  let (session, contents, isNew) = try await client.findOrCreate(
    named: "basket", state: [1], idleTimeout: .seconds(600), options: loginOptions())
  let second = try await client.findOrCreate(named: "basket", state: [9], options: loginOptions())
  check(isNew && contents.state == [1], "a new session")
  check(!second.isNew && second.contents.state == [1], "and one that exists")
  check(try await client.find(session.id)?.contents.state == [1], "found by its ID")
  check(try await client.find(named: "basket")?.session.id == session.id, "by name")
  check(try await client.session(named: "basket").id == session.id, "by name, and not read")

  try await keysAndDetails(session)
  let renewed: ClientSession = try await session.regenerate()
  let (state, lifetime) = try await renewed.peekWithLifetime()
  check(try state.fields() == ["theme": [4]] && isNearlyADay(lifetime), "what a new ID keeps")
  check(try await client.find(session.id) == nil, "the former one has ended")
  await client.close()
}
