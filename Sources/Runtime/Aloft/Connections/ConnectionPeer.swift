public import AloftEngine
internal import AloftSystem

/// Who is at the other end of a connection. It may be read on any thread, and also after the
/// connection has ended. The module AloftTLS adds `tls`.
public final class ConnectionPeer: Sendable {
  /// The peer's address; nil if the connection had broken before anybody asked.
  public let address: SocketAddress?
  /// What the connection's encryption says of itself; nil for a plain connection.
  package let security: (any Sendable)?
  private let id: ConnectionID

  /// The peers of one event loop's open connections, by slot.
  private final class Table: @unchecked Sendable {
    // @unchecked: guarded by the lock.
    private let lock: Lock = Lock()
    private var peers: [UInt32: ConnectionPeer] = [:]

    func withLock<Value>(_ body: (inout [UInt32: ConnectionPeer]) -> Value) -> Value {
      lock.withLock { body(&peers) }
    }
  }

  private static let tables: [Table] = (0..<ConnectionID.loopsMax).map { _ in Table() }

  /// On the connection's loop. Other threads find the peer by its connection until `forget`.
  package init(_ connection: Connection) {
    id = connection.id
    let loop: AloftEngine.EventLoop? = AloftEngine.EventLoop.owner(of: id)
    address = loop?.connections.address(of: id, peer: true)
    security = (loop?.records.channel(of: id) as? any DescribedSecurity)?.details
    guard loop?.connections.isOpen(id) == true else { return }
    Self.tables[id.loop].withLock { $0[id.slot] = self }
  }

  /// Any thread: the peer that was made for a connection, as long as that is open.
  package static func find(_ connection: Connection) -> ConnectionPeer? {
    let id: ConnectionID = connection.id
    let peer: ConnectionPeer? = tables[id.loop].withLock { $0[id.slot] }
    return peer?.id == id ? peer : nil
  }

  /// On the connection's loop, when it has ended.
  package static func forget(_ connection: Connection) {
    let id: ConnectionID = connection.id
    tables[id.loop].withLock { (table: inout [UInt32: ConnectionPeer]) in
      // A dictionary keeps the memory of its largest size.
      if table.removeValue(forKey: id.slot) != nil, table.isEmpty { table = [:] }
    }
  }
}

/// An encrypted channel that can say what was agreed upon, in a type that this module doesn't know.
package protocol DescribedSecurity {
  /// A copy, for any thread.
  var details: any Sendable { get }
}
