import Aloft
import NodeCommands

extension Runtime.Options {
  /// Clients may take at most this many descriptors, because servers' processes and requests to
  /// remote servers need the others.
  private static let gatewayConnectionsMax: Int = 16_384

  /// The options of the runtime that serves the gateway's clients.
  static func ofGateway(eventLoops: Int) -> Runtime.Options {
    // The runtime itself needs 32 descriptors for each loop, beside those that are open already.
    let available: Int = Descriptors.hardLimit - 32 * eventLoops - 32
    let fitting: Int = max(1, available - available / 8)
    return Runtime.Options(
      eventLoops: eventLoops, connectionsMax: min(gatewayConnectionsMax, fitting))
  }
}
