import AloftSystem

/// What the kernel knows about the path to the server: `TCP_INFO` in tcp(7).
///
/// A server that is only slow still acknowledges packets, and the probes of its full window.
/// `tcp_user_timeout` ends such a connection too, so it can't be as short as these times.
struct FlowState {
  /// How long a packet may go without an acknowledgement.
  static let silenceMs: UInt32 = 1_000

  private var info: tcp_info = .init()

  /// Nil for a Unix-domain socket.
  init?(of socket: Int32) {
    var size = socklen_t(MemoryLayout<tcp_info>.size)
    guard unsafe getsockopt(socket, Int32(IPPROTO_TCP), TCP_INFO, &info, &size) == 0 else {
      return nil
    }
  }

  /// Whether a packet was sent three times, or a keep-alive twice, without any answer.
  var isLost: Bool {
    info.tcpi_last_ack_recv >= Self.silenceMs && info.tcpi_retransmits >= 2
      || info.tcpi_probes >= 2 && info.tcpi_backoff == 0 && info.tcpi_last_ack_recv >= 2_500
  }
}
