import Glibc

/// How much the kernel buffers for a test's TCP socket.
///
/// With loopback's segments of 64 KiB, the kernel takes megabytes that the peer hasn't read, which
/// hides lost output. Tests of flow control and shutdown therefore run with both profiles:
/// `@Test(arguments: SocketProfile.allCases)`.
public enum SocketProfile: Sendable, CaseIterable {
  /// The system's defaults for loopback.
  case loopback
  /// Segments of 1,400 bytes, as on an Ethernet, and small buffers in both directions. The peer's
  /// send buffer stays small too, because the kernel sizes it by the segment.
  case ethernet

  private static let segmentBytes: Int32 = 1_400
  private static let bufferBytes: Int32 = 16_384

  /// Configures a TCP socket before it connects or listens. Accepted sockets inherit the profile
  /// of their listener.
  public func apply(to descriptor: Int32) {
    guard self == .ethernet else { return }
    Self.set(descriptor, Int32(IPPROTO_TCP), TCP_MAXSEG, Self.segmentBytes)
    Self.set(descriptor, SOL_SOCKET, SO_RCVBUF, Self.bufferBytes)
    Self.set(descriptor, SOL_SOCKET, SO_SNDBUF, Self.bufferBytes)
  }

  private static func set(_ descriptor: Int32, _ level: Int32, _ option: Int32, _ value: Int32) {
    var value: Int32 = value
    let length: socklen_t = socklen_t(MemoryLayout<Int32>.size)
    let status: Int32 = setsockopt(descriptor, level, option, &value, length)
    precondition(status == 0, "socket option \(option) failed with errno \(errno)")
  }
}
