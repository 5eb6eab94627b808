import Aloft
import AloftNode
import AloftSessionClient

func loginOptions() -> SessionOptions {
  var options = SessionOptions(durability: .durable, lifetimeMs: 86_400_000)
  options.isLifetimeFirm = true
  return options
}

/// What `ClusterSession` has gained: idempotency keys, and time-outs that change.
private func keysAndTimeouts(_ session: some ClusterSession) async throws {
  let put: UInt64 = try await session.put([1], expected: nil, key: "put")
  let appended: UInt64 = try await session.append([2], key: "append")
  let event: UInt64 = try await session.publish([3], key: "publish")
  check(try await session.put([9], key: "put") == put, "a repeated put")
  check(try await session.append([9], key: "append") == appended, "a repeated append")
  check(try await session.publish([9], key: "publish") == event, "a repeated event")
  try await session.put([], key: "clear")
  let patched: UInt64 = try await session.patch(["theme": [4], "none": nil], key: "patch")
  check(try await session.patch(["theme": [9]], key: "patch") == patched, "a repeated patch")

  let left: Duration? = try await session.remainingLifetime()
  check(left.map { $0 > .seconds(80_000) } == true, "the lifetime")
  try await session.setIdleTimeout(.seconds(3_600))
  let version: UInt64 = try await session.setLifetime(.seconds(3_600))
  try await session.setLifetime(nil, isFirm: false, expected: version)
  check(try await session.remainingLifetime() == nil, "a lifetime is removed")
}

func logins(_ sessions: Sessions) async throws {
  let ann: Principal = try await sessions.principal("ann")
  let session: Session = try await sessions.create(principal: ann, options: loginOptions())
  let other: Session = try await sessions.create(principal: ann, options: loginOptions())
  try await keysAndTimeouts(session)
  check(try await session.peek().fields() == ["theme": [4]], "fields")
  let handle: SessionAttachment.Handle = try await session.attach().handle
  handle.detach()
  var events = try await session.subscribe(from: 0, countsAsUse: false).makeAsyncIterator()
  check(try await events.next()?.bytes == [3], "a subscription that is no use")
  let all: [SessionID] = try await sessions.listAll(principal: ann)
  check(Set(all) == [session.id, other.id], "all sessions of a principal")
  check(try await sessions.closeAll(principal: ann, except: session.id) == 1, "all but one")
  check(try await sessions.closeAll(principal: ann) == 1, "and that one")
}

func clients(of node: Node, in runtime: Runtime) async throws {
  guard let address: SocketAddress = await node.sessionAddress else {
    return check(false, "an address for clients")
  }
  var options = SessionClientOptions(
    addresses: [address], token: try await node.clientToken(for: "bob", validFor: nil))
  (options.patience, options.silence) = (.seconds(120), .seconds(30))
  let client = try await SessionClient.connect(runtime, options, within: .seconds(120))
  let session: ClientSession = try await client.create(options: loginOptions())
  let other: ClientSession = try await client.create(options: loginOptions())
  try await keysAndTimeouts(session)
  check(try await session.peek().fields() == ["theme": [4]], "fields")
  var events = try await session.subscribe(countsAsUse: false).makeAsyncIterator()
  check(try await events.next()?.bytes == [3], "a subscription that is no use")
  check(Set(try await client.listAll()) == [session.id, other.id], "all sessions of a client")
  check(try await client.closeAll(except: session.id) == 1, "all but one")
  check(try await client.closeAll() == 1, "and that one")
  await client.close()
}
