/// A loop's closed sockets whose peers may still send: their input is dropped until it ends.
final class SimLingering {
  private unowned let world: SimWorld
  private var sockets: [SimSocket] = []
  /// The last one of each slot.
  private var newest: [UInt32: SimSocket] = [:]

  init(world: SimWorld) { self.world = world }

  /// How many of them have output that hasn't reached their peers.
  func countUndelivered(except slots: Set<UInt32>) -> Int {
    sockets.count { socket in
      !slots.contains { newest[$0] === socket }
        && socket.outgoing.map { $0.held > $0.readable } ?? false
    }
  }

  func add(_ socket: SimSocket, of slot: UInt32) {
    newest[slot] = socket
    sockets.append(socket)
    _ = world.finish(socket)
    socket.changed = { [weak self, unowned socket] in self?.dropInput(of: socket) }
    dropInput(of: socket)
  }

  func closeAll() {
    for socket in sockets { world.close(socket, reset: false) }
    (sockets, newest) = ([], [:])
  }

  private func dropInput(of socket: SimSocket) {
    unsafe withUnsafeTemporaryAllocation(byteCount: 1_024, alignment: 16) { buffer in
      while socket.state != .closed, let count = unsafe world.receive(socket, into: buffer) {
        if count <= 0 { world.close(socket, reset: false) }
      }
    }
    sockets.removeAll { $0.state == .closed }
  }
}
