/// Tells the hosts that only this machine can reach. Nothing is looked up.
package enum Loopback {
  /// For an IP address without brackets.
  package static func isAddress(_ host: String) -> Bool {
    var four = in_addr()
    if unsafe inet_pton(AF_INET, host, &four) == 1 {
      return UInt32(bigEndian: four.s_addr) >> 24 == 127
    }
    var six = in6_addr()
    // The network interface follows the sign.
    let literal = String(host.prefix { $0 != "%" })
    guard unsafe inet_pton(AF_INET6, literal, &six) == 1 else { return false }
    return unsafe withUnsafeBytes(of: &six) { bytes in
      let isOne = unsafe bytes.dropLast().allSatisfy { $0 == 0 } && bytes[15] == 1
      // ::ffff:127.0.0.0/104, as a listener for both families shows IPv4.
      let isMapped =
        unsafe bytes.prefix(10).allSatisfy { $0 == 0 } && bytes[10] == 0xFF
        && bytes[11] == 0xFF && bytes[12] == 127
      return isOne || isMapped
    }
  }

  /// For an address or a name.
  package static func isHost(_ host: String) -> Bool {
    host.lowercased() == "localhost" || isAddress(host)
  }

  /// For a host as a URL and the field `Host` have it: IPv6 in brackets, and maybe with a port.
  package static func isAuthority(_ text: String) -> Bool {
    guard text.hasPrefix("[") else { return isHost(String(text.prefix { $0 != ":" })) }
    return isAddress(String(text.dropFirst().prefix { $0 != "]" }))
  }
}
