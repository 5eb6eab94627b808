import AloftClientCore
package import AloftEngine
import AloftLinks
import AloftLog

/// The sockets of a node's session clients, on all loops of the program. The home loop has none,
/// because handshakes and encryption are most of the work when many clients reconnect.
package final class ClientSockets: @unchecked Sendable {
  // @unchecked: the variables are used on the program loop only.
  /// Leads to the `ClientListener`, for jobs on the home loop.
  final class Home: @unchecked Sendable {
    // @unchecked: used on the home loop only.
    weak var listener: ClientListener?
  }

  /// Nil unless the node listens for clients.
  package private(set) var address: SocketAddress?
  let gate: ClientGate
  let home: Home = .init()
  /// By the position of their loops.
  let listeners: [SiblingListener]
  private let loop: EventLoop
  private var number: UInt16?

  /// Nil for a node without clients.
  init?(_ options: NodeOptions, on loops: NodeLoops) throws(NodeError) {
    guard options.sessionListen != nil || options.servesTokenRequests else { return nil }
    let limits: ClientListenerOptions = options.clientListener
    var settings = ConnectionSettings()
    settings.queuedMax = UInt32(limits.frameMax) * 2
    // The loop stops reading from a client that doesn't read.
    (settings.highWater, settings.lowWater) = (256 << 10, 64 << 10)
    settings.idleTimeout = limits.idleMs
    loop = loops.program
    gate = ClientGate(
      loops.all, limits, isOpenToAll: options.tls != nil || options.plaintextOffLoopback)
    var listeners: [SiblingListener] = []
    for lane in loops.all.compactMap(loops.lane) {
      do throws(LinkError) {
        let tls: ClusterTLSContext? = try Self.context(options.tls?.inner)
        listeners.append(SiblingListener(lane, gate, home, settings, tls))
      } catch {
        throw NodeError(error.description)
      }
    }
    self.listeners = listeners
  }

  /// Each loop has a context of its own, because sessions share its memory.
  private static func context(
    _ options: TLSOptions?
  ) throws(LinkError) -> sending ClusterTLSContext? {
    guard let options else { return nil }
    return try ClusterTLSContext(options, asksAlways: false)
  }

  /// Any thread: replaces the certificates for new connections.
  func setTLS(_ options: TLSOptions) throws(LinkError) {
    for listener in listeners { listener.setTLS(try Self.context(options)) }
  }

  /// Listens on the program loop, and a moment later on the others. A Unix-domain socket can't be
  /// shared, so the program loop serves it alone.
  func listen(on address: SocketAddress, listener number: UInt16) throws(NodeError) {
    let request = ListenRequest(
      index: number, address: address, backlog: 1_024, first: true, handOver: false)
    let own: SiblingListener = listeners[loop.position]
    do throws(AloftError) {
      self.address = try loop.acceptor.listen(request, handler: own)
    } catch {
      throw NodeError("can't listen on \(address) for sessions: \(error)")
    }
    self.number = number
    guard let bound: SocketAddress = self.address, case .ip = bound else { return }
    for other in listeners where other !== own {
      other.listen(on: bound, listener: number, backlog: request.backlog)
    }
  }

  /// Accepts no more connections. The `ClientListener` closes those that are open.
  func stop() {
    guard let number: UInt16 = number.take() else { return }
    for listener in listeners { listener.stop(number) }
  }
}
