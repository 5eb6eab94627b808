import AloftAtomics
import AloftEngine
import AloftMembership

/// Has a client leave a node that is frozen or unreachable as soon as the cluster declares it down.
///
/// While requests wait and nothing arrives, it pings the node. If the ping isn't answered either,
/// it asks a ``Witness``, and goes by that alone: a node that is only slow keeps its client. A
/// client without requests does nothing of this.
///
/// Belongs to one connection, and is used on its loop only.
final class NodeWatch {
  /// How long a request waits in silence before a ping follows it.
  private static let pingAfterNs: UInt64 = 150_000_000
  /// How long the ping waits, and the least time between two. Nodes rely on no client leaving them
  /// sooner.
  private static let pingWaitNs = UInt64(ClientOptions.silenceMsMin) * 1_000_000
  /// The witness is kept for so long, so that a node which falters again and again doesn't cost a
  /// connection each time.
  private static let witnessKeptNs: UInt64 = 5_000_000_000

  private weak var client: SessionClientCore?
  private let loop: EventLoop
  private let node: NodeID
  private var timer: TimerID?
  /// Since when requests have been waiting.
  private var beganAt: UInt64 = 0
  private var witness: Witness?
  private var askedAt: UInt64 = 0
  private var isStopped: Bool = false

  init(of node: NodeID, for client: SessionClientCore) {
    self.node = node
    self.client = client
    loop = client.loop
  }

  /// A request has been sent.
  func begin(now: UInt64) {
    guard timer == nil else { return }
    beganAt = now
    check(now: now)
  }

  /// The connection has ended.
  func stop() {
    isStopped = true
    if let timer: TimerID = timer.take() { loop.timers.cancel(timer) }
    witness.take()?.release()
  }

  /// The witness's answer. A node that has spoken meanwhile will be a member again, or will send
  /// its clients away itself.
  func heard(_ living: LivingMembers) {
    guard !isStopped, !living.contains(node), let connection: ClientConnection = client?.connection,
      let since: UInt64 = connection.unansweredSince, loop.machine.now() >= since + Self.pingWaitNs
    else { return }
    client?.keptWitness?.release()
    client?.keptWitness = witness.take().map {
      KeptWitness($0, forMs: Self.witnessKeptNs / 1_000_000, on: loop)
    }
    client?.abandon(connection, "the cluster has declared the node down")
  }

  private func check(now: UInt64) {
    guard !isStopped, let client, let connection: ClientConnection = client.connection else {
      return
    }
    if now >= askedAt + Self.witnessKeptNs { witness.take()?.release() }
    if client.requests.isEmpty {
      beganAt = now
      if witness != nil { check(at: now + Self.pingAfterNs, now: now) }
    } else if let since: UInt64 = connection.unansweredSince {
      guard now >= since + Self.pingWaitNs else {
        return check(at: since + Self.pingWaitNs, now: now)
      }
      // The longer the silence lasts, the rarer are the questions.
      check(at: now + min(now.saturatingMinus(since) / 4, Self.pingWaitNs), now: now)
      ask(about: connection, of: client, now: now)
    } else {
      let due: UInt64 = max(
        max(beganAt, connection.heardAt) + Self.pingAfterNs, connection.pingedAt + Self.pingWaitNs)
      check(at: now < due ? due : now + Self.pingWaitNs, now: now)
      if now >= due { connection.ping() }
    }
  }

  private func check(at time: UInt64, now: UInt64) {
    timer = loop.timers.start(afterMilliseconds: time.saturatingMinus(now) / 1_000_000 + 1) {
      [weak self] in
      guard let self else { return }
      timer = nil
      check(now: loop.machine.now())
    }
  }

  private func ask(about connection: ClientConnection, of client: SessionClientCore, now: UInt64) {
    askedAt = now
    if witness == nil { witness = Witness.hold(about: node, at: connection.address, for: client) }
    witness?.ask(for: self)
  }
}
