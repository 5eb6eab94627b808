import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// What a client has sent about itself, until it has proved it.
struct ClientGreeting {
  var grant: ClientGrant
  /// The tag of the key with which its token was made, and the token's expiry: seconds since 1970,
  /// or 0.
  var keyTag: UInt32
  var expiry: UInt64
  var secret: [UInt8]
  var client: [UInt8] = []
  var node: [UInt8] = []
}

/// The client names its principal. The node proves that it can make such tokens, and the client
/// that it has this one. Neither learns from the other what it would need to impersonate it.
extension ClientListener {
  func greeting(
    _ connection: ListenerConnection, _ kind: ClientFrameKind, _ reader: inout ByteReader
  ) -> ClientRefusal? {
    switch kind {
    case .hello: hello(connection, &reader)
    case .proof: proof(connection, &reader)
    default: .malformed
    }
  }

  private func hello(
    _ connection: ListenerConnection, _ reader: inout ByteReader
  ) -> ClientRefusal? {
    guard connection.greeting == nil, let binding = connection.binding,
      (try? reader.number()) == ClientFrameKind.magic,
      let tag: UInt32 = try? reader.number(), let expiry: UInt64 = try? reader.number(),
      let nonce = try? reader.array(ClientToken.nonceBytes),
      let length: UInt8 = try? reader.number(), length > 0,
      let name = try? reader.array(Int(length)),
      reader.remaining == 0, let principal = String(validating: name, as: UTF8.self)
    else { return .malformed }
    var greeting: ClientGreeting
    do throws(ClientRefusal) {
      greeting = try claim(of: principal, sentTag: tag, expiry: expiry)
    } catch {
      return error
    }
    // There is no room for a connection of that principal, so no proof is needed.
    guard hasRoom(for: greeting.grant.share) else { return .tooMany }
    (greeting.client, greeting.node) = (nonce, ClientToken.nonce())
    connection.greeting = greeting
    var frame = ByteWriter(.challenge)
    frame.put(raw: greeting.node)
    frame.put(
      raw: ClientToken.proof(
        of: .node, greeting.secret, binding: binding, client: nonce, node: greeting.node))
    connection.channel.send(frame.finish())
    return nil
  }

  /// Nil while the node takes no new clients. Before its admission, a node with a store knows no
  /// index above the sessions' last writes.
  var servingKeys: SessionKeys? {
    isAccepting && node?.core.isNewcomer != true ? sessions?.keys : nil
  }

  /// What a token with these fields grants, and the secret that its holder has to prove.
  func claim(
    of name: String, sentTag: UInt32, expiry: UInt64
  ) throws(ClientRefusal) -> ClientGreeting {
    guard let keys: SessionKeys = servingKeys else { throw .notReady }
    let isPrefix: Bool = key(tag: sentTag) == nil
    let tag: UInt32 = isPrefix ? ~sentTag : sentTag
    guard let key = key(tag: tag), ClientToken.problem(of: name, isPrefix: isPrefix) == nil else {
      throw .badToken
    }
    guard expiry == 0 || expiry > ClientToken.wallNow() else { throw .expired }
    return ClientGreeting(
      grant: ClientGrant(name, isPrefix: isPrefix, keys), keyTag: tag, expiry: expiry,
      secret: ClientToken.secret(name, isPrefix: isPrefix, expiry, key))
  }

  private func proof(
    _ connection: ListenerConnection, _ reader: inout ByteReader
  ) -> ClientRefusal? {
    guard let greeting = connection.greeting, let binding = connection.binding,
      let shown = try? reader.array(ClusterKeys.proofBytes), reader.remaining == 0
    else { return .malformed }
    let expected = ClientToken.proof(
      of: .client, greeting.secret, binding: binding, client: greeting.client,
      node: greeting.node)
    guard ClientToken.isEqual(shown, expected) else { return .badToken }
    guard sessions != nil else { return .notReady }
    guard enterShare(connection, greeting.grant) else { return .tooMany }
    if let timer = connection.timer { loop.timers.cancel(timer) }
    connection.timer = nil
    connection.isUp = true
    // The secret isn't needed any more; the key's tag and the token's expiry are.
    connection.greeting?.secret = []
    connection.parser.lengthMax = options.frameMax
    gate.leave()
    var frame = ByteWriter(.welcome)
    frame.put(node?.core.identity.id.rawValue ?? 0)
    frame.put(UInt32(options.frameMax))
    connection.welcomeIndex = sessions?.owner.knownIndex ?? 0
    frame.put(connection.welcomeIndex)
    if let waitMaxNs: UInt64 = sessions?.owner.limits.writeWaitMaxNs {
      frame.put(UInt32(clamping: waitMaxNs / 1_000_000))
    }
    connection.channel.send(frame.finish())
    if case .sibling(let channel) = connection.channel { channel.admit(greeting.grant) }
    watchExpiry(connection, greeting.expiry)
    return nil
  }

  /// Checks when the token expires by the present clock, and at least once an hour, because the
  /// clock may be corrected.
  private func watchExpiry(_ connection: ListenerConnection, _ expiry: UInt64) {
    if expiry == 0 { return }
    let now = ClientToken.wallNow()
    guard expiry > now else { return refuse(connection, .expired) }
    connection.timer = loop.timers.start(
      afterMilliseconds: min(expiry.saturatingMinus(now), 3_600) * 1_000
    ) { [weak self, weak connection] in
      guard let self, let connection, !connection.isOver else { return }
      connection.timer = nil
      watchExpiry(connection, expiry)
    }
  }
}
