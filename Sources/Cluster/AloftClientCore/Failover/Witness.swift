import AloftAtomics
import AloftEngine
import AloftMembership
import Synchronization

/// A connection to another node, whose pongs say whether a silent one is still a member.
///
/// All clients that a loop has at the silent node share it, so a process adds one connection for
/// each loop, however many clients it has. Used on that loop only.
final class Witness {
  private struct Subject: Hashable {
    let loop: ObjectIdentifier
    let address: SocketAddress
    let node: NodeID
  }

  private struct Entry: @unchecked Sendable {
    // @unchecked: the witness is used on its loop only; other threads pass it on.
    weak var witness: Witness?
  }

  private static let all: Mutex<[Subject: Entry]> = Mutex([:])

  private let subject: Subject
  private let client: SessionClientCore
  private var holders: Int = 0
  /// Those who get the next answer, in the order of their questions.
  private var waiting: [NodeWatch] = []
  private var waitingSet: Set<ObjectIdentifier> = []
  /// Nodes that it may still try, after those that had no answer.
  private var triesLeft: Int

  /// The loop's witness for that node, until `release`.
  static func hold(
    about node: NodeID, at address: SocketAddress, for client: SessionClientCore
  ) -> Witness? {
    let subject = Subject(loop: ObjectIdentifier(client.loop), address: address, node: node)
    var witness: Witness? = all.withLock { $0[subject] }?.witness
    if witness?.client.isOver != false { witness = Witness(subject, like: client) }
    witness?.holders += 1
    return witness
  }

  private init?(_ subject: Subject, like asker: SessionClientCore) {
    let others: [SocketAddress] = asker.addresses.filter { $0 != subject.address }
    var options: ClientOptions = asker.options
    // A single address may be that of a load balancer.
    options.addresses = others.isEmpty ? [subject.address] : others
    options.silenceMs = min(options.silenceMs, options.connectMs)
    guard let client = try? SessionClientCore(options, on: asker.loop) else { return nil }
    self.subject = subject
    self.client = client
    triesLeft = max(2, others.count - 1)
    client.onPong = { [weak self] in self?.heard($0) }
    client.onState = { [weak self] in if case .connected = $0 { self?.ping() } }
    let entry = Entry(witness: self)
    Self.all.withLock { $0[subject] = entry }
    client.start()
  }

  func release() {
    assert(holders > 0)
    holders -= 1
    guard holders == 0 else { return }
    client.close()
    // Another one has taken its place if it had ended before.
    if Self.all.withLock({ $0[subject] })?.witness === self {
      Self.all.withLock { [subject] in $0[subject] = nil }
    }
  }

  /// `NodeWatch.heard` follows, if some node has an answer.
  func ask(for watch: NodeWatch) {
    if waitingSet.insert(ObjectIdentifier(watch)).inserted { waiting.append(watch) }
    ping()
  }

  private func ping() {
    if !waiting.isEmpty, client.connection?.isUp == true { client.connection?.ping() }
  }

  /// A node of an earlier release names no members, and the silent node can't vouch for itself.
  private func heard(_ living: LivingMembers?) {
    guard !waiting.isEmpty, let connection: ClientConnection = client.connection else { return }
    if let living, client.state != .connected(connection.address, node: subject.node.rawValue) {
      waitingSet = []
      for watch in exchange(&waiting, with: []) { watch.heard(living) }
    } else if triesLeft > 0 {
      triesLeft -= 1
      client.abandon(connection, "the node can't say which members are down")
    }
  }
}
