package import AloftEngine
import AloftSystem

extension SocketOption {
  /// A busy loop serves the connection ahead of others.
  package static var urgent: Self { make(SOL_SOCKET, SO_PRIORITY, 1) }

  /// The system ends the connection when its peer takes no output for this time; 0 for never.
  package static func outputTimeout(milliseconds: Int) -> Self {
    make(Int32(IPPROTO_TCP), TCP_USER_TIMEOUT, Int32(clamping: milliseconds))
  }

  /// The type's own initialiser is internal to the engine.
  private static func make(_ level: Int32, _ name: Int32, _ value: Int32) -> Self {
    var option: Self = unsafe unsafeBitCast((Int32(0), Int32(0), Int32(0)), to: Self.self)
    option.level = level
    option.name = name
    option.value = value
    return option
  }
}
