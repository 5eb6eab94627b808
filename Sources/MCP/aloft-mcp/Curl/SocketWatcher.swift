import Aloft
import AloftSystem
import CCurl

/// Reports on the gateway's loop when sockets of libcurl are ready.
///
/// A loop watches only descriptors that it reads itself. So a thread waits in an epoll set, and
/// writes the numbers of ready sockets to a pipe, which also keeps the loop alive while it drains.
final class SocketWatcher: ConnectionHandler, LoopBound, @unchecked Sendable {
  /// Their numbers fit into one atomic write.
  private static let eventsMax: Int = 256

  private let launcher: Launcher
  private let epoll: Int32
  private let onReady: (Int32) -> Void
  private var pipe: Connection?
  private var interests: [Int32: UInt32] = [:]

  init(_ launcher: Launcher, onReady: @escaping (Int32) -> Void) throws(Complaint) {
    self.launcher = launcher
    self.onReady = onReady
    let ends: PipeEnds = try PipeEnds.make(count: 1)[0]
    epoll = epoll_create1(O_CLOEXEC)
    pipe = launcher.loop.adopt(pipe: ends.read, queuedBytesMax: 1 << 10, handler: self)
    if pipe != nil { launcher.pipeCount += 1 }
    // The pipe reports an error when the loop has closed its end, and the thread then ends.
    guard pipe != nil, arm(ends.write, for: 0, EPOLL_CTL_ADD),
      startThread(named: "aloft-curl", { [self] in wait(reportingTo: ends.write) }) == 0
    else {
      close()
      Glibc.close(ends.write)
      throw Complaint("the system has no further descriptor or thread for HTTP requests")
    }
  }

  deinit { Glibc.close(epoll) }

  func watch(_ socket: Int32, reading: Bool, writing: Bool) {
    let events: UInt32 = (reading ? EPOLLIN.rawValue : 0) | (writing ? EPOLLOUT.rawValue : 0)
    interests[socket] = events == 0 ? nil : events
    if events == 0 {
      arm(socket, for: 0, EPOLL_CTL_DEL)
    } else {
      rearm(socket)
    }
  }

  func close() { pipe.take()?.reset() }

  /// libcurl may have replaced the socket by another one with the same number.
  private func rearm(_ socket: Int32) {
    guard let events = interests[socket], !arm(socket, for: events, EPOLL_CTL_MOD) else { return }
    arm(socket, for: events, EPOLL_CTL_ADD)
  }

  /// A socket is reported once, so the thread sleeps while the loop attends to it.
  @discardableResult
  private func arm(_ socket: Int32, for events: UInt32, _ operation: Int32) -> Bool {
    var event = unsafe epoll_event(events: events | EPOLLONESHOT.rawValue, data: .init(fd: socket))
    return unsafe epoll_ctl(epoll, operation, socket, &event) == 0
  }

  /// On the thread.
  private func wait(reportingTo output: Int32) {
    defer { Glibc.close(output) }
    var events = unsafe [epoll_event](repeating: epoll_event(), count: Self.eventsMax)
    while true {
      let count = Int(unsafe epoll_wait(epoll, &events, Int32(Self.eventsMax), -1))
      if count < 0, errno != EINTR { return }
      let ready: [Int32] = (0..<max(count, 0)).map { unsafe events[$0].data.fd }
      if unsafe write(output, ready, ready.count * MemoryLayout<Int32>.size) < 0 { return }
    }
  }

  // MARK: From the loop

  func received(_ connection: Connection, _ bytes: RawSpan) {
    let size: Int = MemoryLayout<Int32>.size
    precondition(bytes.byteCount.isMultiple(of: size), "a part of a socket's number")
    for offset in stride(from: 0, to: bytes.byteCount, by: size) {
      let socket: Int32 = unsafe bytes.unsafeLoadUnaligned(fromByteOffset: offset, as: Int32.self)
      guard interests[socket] != nil else { continue }
      onReady(socket)
      rearm(socket)
    }
  }

  func draining(_ connection: Connection) {}

  func closed(_ connection: Connection, reason: CloseReason) { launcher.pipeCount -= 1 }
}
