import AloftEngine

/// One direction of a stream: bytes that were written, are on their way, and have arrived. The
/// writer's buffer, the network and the reader's buffer have one common limit.
final class SimPipe {
  unowned let link: SimLink
  /// Which of the link's two sockets reads.
  let reader: Int
  let capacity: Int
  private var bytes: [UInt8] = []
  private var head = 0
  /// The number of bytes that have arrived and can be read.
  private(set) var readable = 0
  /// Nothing arrives before bytes that were sent earlier.
  var lastArrival: UInt64 = 0
  /// A packet is lost each time that it is sent, and these wait behind it; nil if none is.
  var blocked: [SimAgenda.Happening]?
  var endSent = false
  var endArrived = false
  private(set) var endLost = false

  init(link: SimLink, reader: Int, capacity: Int) {
    self.link = link
    self.reader = reader
    self.capacity = capacity
  }

  var held: Int { bytes.count - head }
  var room: Int { max(0, capacity - held) }

  func append(_ new: UnsafeRawBufferPointer) { unsafe bytes.append(contentsOf: new) }

  func arrive(_ count: Int) { readable = min(readable + count, held) }

  /// Reads up to `count` bytes.
  func read(into target: UnsafeMutableRawBufferPointer) -> Int {
    let count = min(target.count, readable)
    unsafe bytes.withUnsafeBytes {
      unsafe target.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[head..<head + count]))
    }
    discard(count)
    return count
  }

  private func discard(_ count: Int) {
    head += count
    readable -= count
    if head == bytes.count {
      bytes.removeAll(keepingCapacity: true)
      head = 0
    } else if head > 65_536 {
      bytes.removeFirst(head)
      head = 0
    }
  }

  /// A reset loses everything that has not arrived: the bytes, and the end behind them.
  func loseUndelivered() {
    if held > readable { endLost = true }
    bytes.removeLast(held - readable)
  }

  func loseAll() {
    readable = 0
    head = 0
    bytes = []
  }
}

/// Two connected sockets.
package final class SimLink {
  package let number: Int
  unowned let world: SimWorld
  /// Socket 0 has connected, socket 1 has accepted.
  var sockets: [SimSocket] = []
  var pipes: [SimPipe] = []
  /// Nothing arrives while a link stalls; it arrives later.
  package internal(set) var isStalled = false
  var stalled: [SimAgenda.Happening] = []

  init(number: Int, world: SimWorld) {
    self.number = number
    self.world = world
  }

  /// Removes the references between it and its sockets.
  func forget() {
    for socket in sockets { (socket.link, socket.changed) = (nil, nil) }
    for pipe in pipes { pipe.blocked = nil }
    sockets = []
    stalled = []
  }
}

/// One end of a stream.
package final class SimSocket {
  enum State { case connecting, open, closed }

  var state: State
  /// A negative errno value, once there is one.
  var error: Int32 = 0
  /// The connection is established, and the connecting side hasn't been notified yet.
  var isConnected = false
  package internal(set) var link: SimLink?
  package internal(set) var side = 0
  /// Nil for a test's own.
  var process: SimProcess?
  let local: SocketAddress
  let remote: SocketAddress
  /// Notifies the socket's owner of a change.
  var changed: (() -> Void)?

  init(state: State, local: SocketAddress, remote: SocketAddress) {
    self.state = state
    self.local = local
    self.remote = remote
  }

  var incoming: SimPipe? { link.map { $0.pipes[1 - side] } }
  var outgoing: SimPipe? { link.map { $0.pipes[side] } }
  var peer: SimSocket? { link.map { $0.sockets[1 - side] } }

  var canRead: Bool {
    guard let incoming else { return false }
    return incoming.readable > 0 || incoming.endArrived || error != 0
  }
  var canWrite: Bool { (outgoing?.room ?? 0) > 0 || error != 0 }
}

/// A connection attempt under way.
final class SimConnect {
  let socket: SimSocket
  let address: SocketAddress

  init(socket: SimSocket, address: SocketAddress) {
    self.socket = socket
    self.address = address
  }
}

/// A listening socket, of a loop or of a test.
package final class SimListener {
  let address: SocketAddress
  let backlog: Int
  var queue: [SimSocket] = []
  var isClosed = false
  var isShared: Bool
  /// Connections are distributed only among the listeners of one process.
  let process: SimProcess?
  var changed: (() -> Void)?

  init(address: SocketAddress, backlog: Int, isShared: Bool, process: SimProcess?) {
    self.address = address
    self.backlog = backlog
    self.isShared = isShared
    self.process = process
  }
}
