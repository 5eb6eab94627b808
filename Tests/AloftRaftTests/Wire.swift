import AloftLog
import AloftMembership
import AloftRaft

/// Reads the messages that members send to each other.
enum Wire {
  static func message(_ bytes: [UInt8]) -> RaftMessage? { RaftCodec.decode(bytes)?.message }

  static func isCandidacy(_ bytes: [UInt8]) -> Bool {
    if case .ask = message(bytes) { true } else { false }
  }

  static func hasEntries(_ bytes: [UInt8]) -> Bool {
    if case .append(_, _, let entries, _, _) = message(bytes) { !entries.isEmpty } else { false }
  }

  /// Whether a vote is granted; nil for other messages.
  static func grant(_ bytes: [UInt8]) -> Bool? {
    if case .vote(let isGranted, _) = message(bytes) { isGranted } else { nil }
  }
}

extension RaftMember {
  /// Passes a message to this member, as if `node` had sent it.
  func hear(_ message: RaftMessage, term: UInt64, from node: UInt8) {
    hear(RaftCodec.encode(message, term: term), from: node)
  }

  func hear(_ bytes: [UInt8], from node: UInt8) {
    bytes.withUnsafeBytes { log?.receive(from: NodeID(rawValue: node), message: $0) }
  }
}
