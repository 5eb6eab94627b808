import AloftSystem

/// Finds the socket of a connection that libcurl is about to reuse, to see if it is still usable.
///
/// libcurl 7.88 takes a TLS connection for open while the server's `close_notify` waits in it. It
/// would recover by sending the request again, which is no option once a tool may have run.
struct KeptConnections {
  /// What libcurl tells of a connection.
  struct Ends: Hashable {
    let address: String
    let port: Int32
    let localPort: Int32
  }

  /// A balancer that reloads during a streamed response can no longer announce a close. HAProxy's
  /// former process then keeps the connection, and sends its next request to a former replica. So
  /// after a stream the connection's time counts from the head, and is short.
  private static let timeAfterStreamHead: Duration = .seconds(1)

  /// An entry stays until its number is used again, so there are no more than descriptors.
  private var sockets: [Ends: Int32] = [:]
  private var ends: [Int32: Ends] = [:]
  /// Of those whose last response was a stream.
  private var deadlines: [Int32: ContinuousClock.Instant] = [:]

  /// - Parameter candidates: the sockets that were opened for it, one for each address tried.
  mutating func add(_ connection: Ends, among candidates: [Int32]) {
    if let former = sockets.removeValue(forKey: connection) { ends[former] = nil }
    guard let socket = candidates.last(where: { Self.port(of: $0) == connection.localPort })
    else { return }
    if let former = ends.updateValue(connection, forKey: socket) { sockets[former] = nil }
    sockets[connection] = socket
    deadlines[socket] = nil
  }

  func socket(of connection: Ends) -> Int32? { sockets[connection] }

  mutating func received(_ head: OutboundRequest.Head, on socket: Int32) {
    deadlines[socket] = head.isEventStream ? .now + Self.timeAfterStreamHead : nil
  }

  func isUsable(_ socket: Int32) -> Bool {
    deadlines[socket].map { .now < $0 } != false && !Self.hasEnded(socket)
  }

  /// Between two exchanges a server sends nothing but its farewell.
  private static func hasEnded(_ socket: Int32) -> Bool {
    var entry = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
    return unsafe poll(&entry, 1, 0) > 0
  }

  /// Both families of addresses have the port in the same place.
  private static func port(of socket: Int32) -> Int32? {
    var address = sockaddr_in6()
    var size = socklen_t(MemoryLayout<sockaddr_in6>.size)
    let result: Int32 = unsafe withUnsafeMutablePointer(to: &address) {
      unsafe $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        unsafe getsockname(socket, $0, &size)
      }
    }
    return result == 0 ? Int32(UInt16(bigEndian: address.sin6_port)) : nil
  }
}
