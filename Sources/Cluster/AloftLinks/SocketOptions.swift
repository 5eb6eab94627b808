package import AloftEngine
import AloftSystem

extension SocketOption {
  /// A busy loop serves the connection ahead of others, and a dead process's is closed first.
  package static var urgent: Self { Self(level: SOL_SOCKET, name: SO_PRIORITY, value: 1) }

  /// The system ends the connection when its peer takes no output for this time; 0 for never.
  package static func outputTimeout(milliseconds: Int) -> Self {
    Self(level: Int32(IPPROTO_TCP), name: TCP_USER_TIMEOUT, value: Int32(clamping: milliseconds))
  }
}
