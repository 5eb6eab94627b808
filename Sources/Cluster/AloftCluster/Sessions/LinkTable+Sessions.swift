import AloftLinks
import AloftMembership

extension LinkTable {
  /// Sends a message on the sessions' stream. Returns false if the link has no room for it.
  func send(sessions message: [UInt8], kind: UInt8, to id: NodeID) -> Bool {
    unsafe message.withUnsafeBytes {
      unsafe send(to: id, stream: NodeStream.sessions, kind: kind, $0) != .wouldBlock
    }
  }
}
