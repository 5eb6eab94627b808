import AloftLinks
import AloftSystem
import AloftTLSSession
import COpenSSL

/// A client's credential: its principal, its expiry, and a secret that can only be made with the
/// cluster's key. The secret itself is never sent over a connection: both sides prove that they
/// have it.
package struct ClientToken: Hashable, Sendable, CustomStringConvertible {
  /// The principal's name, or the prefix of the principals' names: 1 to 255 bytes.
  package let principal: String
  package let isPrefix: Bool
  /// Seconds since 1970; 0 for never.
  package let expiry: UInt64
  /// The tag of the cluster's key with which it was made.
  let keyTag: UInt32
  package let secret: [UInt8]

  package static let principalMax = 255
  static let secretBytes = 32
  package static let nonceBytes = 16
  private static let head = "aloft1"
  private static let prefixHead: String = "aloftp1"
  private static let separators: [UInt8] = Array("/:.-_".utf8)

  /// Nil for a principal without bytes or with too many, or a key that is too short.
  package init?(principal: String, isPrefix: Bool = false, expiry: UInt64, key: [UInt8]) {
    guard Self.problem(of: principal, isPrefix: isPrefix) == nil, key.count >= ClusterKeys.bytesMin
    else { return nil }
    self.principal = principal
    self.isPrefix = isPrefix
    self.expiry = expiry
    keyTag = Self.tag(of: key)
    secret = Self.secret(principal, isPrefix: isPrefix, expiry, key)
  }

  /// Why no token can have this name or prefix; nil if one can.
  package static func problem(of principal: String, isPrefix: Bool) -> String? {
    let length: Int = principal.utf8.count
    guard (1...principalMax).contains(length) else {
      return "\(isPrefix ? "a prefix" : "a principal's name") must have 1 to 255 bytes, "
        + "not \(length)"
    }
    guard isPrefix, principal.utf8.last.map(separators.contains) != true else { return nil }
    return "a prefix must end in one of the separators / : . - _, as `user-1/` does, so that it "
      + "doesn't cover `user-10`"
  }

  /// The tag that a client sends. A prefix inverts it, so that a node which knows no prefixes
  /// finds no such key, and rejects the token.
  package var sentTag: UInt32 { isPrefix ? ~keyTag : keyTag }

  package static func tag(of key: [UInt8]) -> UInt32 {
    ClusterKeys.code(key, Array("aloft client key".utf8)).prefix(4).reduce(0) {
      $0 << 8 | UInt32($1)
    }
  }

  package static func secret(
    _ principal: String, isPrefix: Bool, _ expiry: UInt64, _ key: [UInt8]
  ) -> [UInt8] {
    var text = Array((isPrefix ? "aloft prefix token" : "aloft client token").utf8)
    for shift in stride(from: 0, to: 64, by: 8) {
      text.append(UInt8(truncatingIfNeeded: expiry >> UInt64(shift)))
    }
    return ClusterKeys.code(key, text + Array(principal.utf8))
  }

  // MARK: The token as a text

  package var description: String {
    [
      isPrefix ? Self.prefixHead : Self.head, keyTag.hexadecimal, expiry.hexadecimal,
      secret.hexadecimal, principal.utf8.hexadecimal,
    ].joined(separator: "-")
  }

  /// Nil for a text that isn't a token. Whether it is valid is decided by the cluster. The text may
  /// come from a file, with spaces or quotation marks around it.
  package init?(text: String) {
    let written = Written.bare(text).lowercased()
    let parts = written.split(separator: "-", omittingEmptySubsequences: false)
    guard parts.count == 5, parts[0] == Self.head || parts[0] == Self.prefixHead,
      let tag = Self.bytes(parts[1]), tag.count == 4,
      let expiry = Self.bytes(parts[2]), expiry.count == 8,
      let secret = Self.bytes(parts[3]), secret.count == Self.secretBytes,
      let name = Self.bytes(parts[4]), (1...Self.principalMax).contains(name.count),
      let principal = String(validating: name, as: UTF8.self)
    else { return nil }
    self.principal = principal
    isPrefix = parts[0] == Self.prefixHead
    self.expiry = expiry.reduce(0) { $0 << 8 | UInt64($1) }
    keyTag = tag.reduce(0) { $0 << 8 | UInt32($1) }
    self.secret = secret
  }

  private static let digits = Array("0123456789abcdef".utf8)

  private static func bytes(_ text: Substring) -> [UInt8]? {
    let digits = text.utf8.compactMap { digit in Self.digits.firstIndex(of: digit) }
    guard digits.count % 2 == 0, digits.count == text.utf8.count else { return nil }
    return stride(from: 0, to: digits.count, by: 2).map { at in
      UInt8(digits[at] << 4 | digits[at + 1])
    }
  }

  // MARK: Proofs

  package enum Side: String { case node, client }

  /// What a side sends: it proves that it has the secret, and that it is an end of this connection.
  package static func proof(
    of side: Side, _ secret: [UInt8], binding: [UInt8], client: [UInt8], node: [UInt8]
  ) -> [UInt8] {
    ClusterKeys.code(
      secret, Array("aloft door \(side.rawValue)".utf8) + binding + client + node)
  }

  package static func isEqual(_ a: [UInt8], _ b: [UInt8]) -> Bool {
    unsafe a.count == b.count && CRYPTO_memcmp(a, b, a.count) == 0
  }

  package static func nonce() -> [UInt8] {
    OpenSSLStart.once
    var bytes = [UInt8](repeating: 0, count: nonceBytes)
    let status = unsafe RAND_bytes(&bytes, Int32(nonceBytes))
    precondition(status == 1, "the system has no randomness")
    return bytes
  }

  /// Seconds since 1970.
  package static func wallNow() -> UInt64 { UInt64(clamping: time(nil)) }

  /// The expiry of a token that should be valid for this number of seconds from now. The current
  /// second doesn't count, and a token that would expire after the greatest possible time never
  /// does.
  package static func expiry(after seconds: UInt64) -> UInt64 {
    let (end, isOver) = (wallNow() + 1).addingReportingOverflow(seconds)
    return isOver ? 0 : end
  }
}
