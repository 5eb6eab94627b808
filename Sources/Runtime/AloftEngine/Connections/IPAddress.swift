import AloftSystem

/// An IP address as 128 bits; one of IPv4 in its mapped form, `::ffff:a.b.c.d` (RFC 4291, 2.5.5.2).
struct IPAddress: Hashable, Sendable {
  let bits: UInt128
  /// It was given as one of IPv4.
  let isVersion4: Bool

  /// From 4 or 16 bytes in network order.
  init(bytes: some Collection<UInt8>) {
    var bits: UInt128 = 0
    for byte in bytes { bits = bits << 8 | UInt128(byte) }
    isVersion4 = bytes.count == 4
    self.bits = isVersion4 ? bits | 0xFFFF_0000_0000 : bits
  }

  /// Nil for what is no IP literal, and for one with a scope.
  init?(literal: String) {
    guard !literal.utf8.contains(0) else { return nil }
    let isVersion6: Bool = literal.utf8.contains(UInt8(ascii: ":"))
    var bytes: [UInt8] = [UInt8](repeating: 0, count: isVersion6 ? 16 : 4)
    guard unsafe inet_pton(isVersion6 ? AF_INET6 : AF_INET, literal, &bytes) == 1 else {
      return nil
    }
    self.init(bytes: bytes)
  }

  /// As the system writes it.
  var literal: String {
    var bytes: [UInt8] = []
    for place in (0..<(isVersion4 ? 4 : 16)).reversed() {
      bytes.append(UInt8(truncatingIfNeeded: bits >> UInt128(place * 8)))
    }
    let size: socklen_t = socklen_t(INET6_ADDRSTRLEN)
    var text: [CChar] = [CChar](repeating: 0, count: Int(size))
    _ = unsafe inet_ntop(isVersion4 ? AF_INET : AF_INET6, bytes, &text, size)
    let used: [UInt8] = text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }
    return String(decoding: used, as: UTF8.self)
  }
}
