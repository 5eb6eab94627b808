/// What a member runs, for operators. Nothing is decided by it, and it isn't stored.
package struct MemberVersion: Hashable, Sendable {
  /// Such as `1.2.3`; nil if the member hasn't said it.
  package let release: String?
  /// The newest form that the member lets its cluster write.
  package var formsMax: UInt8

  private static let releaseBytesMax: Int = 31

  /// The version of a member.
  package init(release: String?, formsMax: UInt8) {
    self.release = release
    self.formsMax = formsMax
  }

  /// Nil for a malformed message. Later versions may append fields.
  package init?(bytes: [UInt8]) {
    guard bytes.count >= 2, (1...Self.releaseBytesMax).contains(Int(bytes[1])) else { return nil }
    let text: ArraySlice<UInt8> = bytes.dropFirst(2).prefix(Int(bytes[1]))
    guard text.count == bytes[1], text.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else { return nil }
    self.init(release: String(decoding: text, as: UTF8.self), formsMax: bytes[0])
  }

  /// The message by which a node tells its peers.
  package var bytes: [UInt8] {
    let text = [UInt8]((release ?? "").utf8.prefix(Self.releaseBytesMax))
    return [formsMax, UInt8(text.count)] + text
  }
}
