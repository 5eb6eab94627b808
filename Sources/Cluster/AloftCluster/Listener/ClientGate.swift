import AloftClientCore
import AloftEngine
import AloftLinks
import Synchronization

/// Decides on a client's loop whether it may connect, before anything is spent on it.
///
/// Used on all loops of the runtime.
final class ClientGate: Sendable {
  private let loops: [EventLoop]
  private let options: ClientListenerOptions
  /// Connections are encrypted, or plain text is allowed from other machines.
  private let isOpenToAll: Bool
  /// Connections that aren't authenticated yet.
  private let greetings = Atomic<Int>(0)
  /// When the home loop last found that the node serves requests.
  private let servedAt = Atomic<UInt64>(0)
  /// Some of the node's ticks. A home loop that has no time for them is none that serves.
  private static let servedFor: UInt64 = 100_000_000

  init(_ loops: [EventLoop], _ options: ClientListenerOptions, isOpenToAll: Bool) {
    self.loops = loops
    self.options = options
    self.isOpenToAll = isOpenToAll
  }

  /// Whether the node serves requests.
  var isServing: Bool {
    loops[0].machine.now() < servedAt.load(ordering: .relaxed) + Self.servedFor
  }

  func served(at time: UInt64) { servedAt.store(time, ordering: .relaxed) }

  /// Connections that are reserved for requests about the node's state. The same
  /// number admits new clients until they are authenticated.
  private var kept: Int { min(128, max(2, loops[0].options.connectionsMax / 64)) }

  /// Connections that all listeners of the runtime could still have.
  private var room: Int {
    let open = Statistics(of: loops).open
    return loops[0].options.connectionsMax - open
  }

  /// No more clients are authenticated, unless others leave.
  var isNearlyFull: Bool { room < 2 * kept }

  /// Takes a place for a connection that was just accepted, until `leave`. Returns nil, with the
  /// connection reset, if there is none for it; `refused` is called with the reason.
  func accept(
    _ id: ConnectionID, on loop: EventLoop, _ tls: ClusterTLSContext?,
    refused: (ClientRefusal, SocketAddress?) -> Void
  ) -> ClientChannel? {
    let address = loop.connections.address(of: id, peer: true)
    if let refusal = enter(address) {
      // Without an address, the client has disconnected already.
      if address != nil || refusal != .plaintext { refused(refusal, address) }
      loop.connections.reset(id)
      return nil
    }
    let session = tls?.makeSession(isServer: true)
    if tls != nil, session == nil {
      leave()
      loop.connections.reset(id)
      return nil
    }
    return ClientChannel(loop, id, session: session)
  }

  private func enter(_ address: SocketAddress?) -> ClientRefusal? {
    guard isOpenToAll || address.map(LinkTable.isLoopback) ?? false else { return .plaintext }
    guard room >= kept else { return .tooMany }
    let before = greetings.wrappingAdd(1, ordering: .relaxed).oldValue
    if before < options.greetingsMax { return nil }
    leave()
    return .tooMany
  }

  /// The client is authenticated, or has gone.
  func leave() { greetings.wrappingSubtract(1, ordering: .relaxed) }
}
