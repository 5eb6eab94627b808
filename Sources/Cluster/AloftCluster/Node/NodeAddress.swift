package import AloftEngine
package import AloftLog
import AloftSystem

/// Checks addresses of nodes, and finds out which ones are a node's own.
package enum NodeAddress {
  /// What is wrong with a seed's host, if it isn't an IP address; nil when it may be resolved.
  package static func problem(ofHost host: String) -> String? { HostNames.problem(of: host) }

  /// An address of this machine with an IP address in place of its host's name. Blocks while the
  /// name is looked up.
  package static func resolved(
    _ address: SocketAddress, by hosts: HostNames = .shared
  ) throws(NodeError) -> SocketAddress {
    let answer = hosts.findNow(address)
    if case .failed(let why) = answer {
      throw NodeError("no address is known for the host \(address.host): \(why)")
    }
    return answer.preferred ?? address
  }

  /// Checks that an address can be dialled: an IP address and a port, or a socket's path; also a
  /// host name if this node dials it.
  package static func check(
    _ address: SocketAddress, as what: String, mayBeName: Bool = false
  ) throws(NodeError) {
    guard case .ip(let host, let port) = address else { return }
    guard let bytes = bytes(host) else {
      if mayBeName, port != 0 {
        guard let problem = HostNames.problem(of: host) else { return }
        throw NodeError("\(address) can't be dialled as \(what): \(problem)")
      }
      throw NodeError(
        "\(address) can't be dialled as \(what): names aren't resolved, so give an IP address and "
          + "a port, as in 127.0.0.1:7001")
    }
    if isWildcard(bytes) || port == 0 {
      throw NodeError(
        "\(address) can't be dialled as \(what): give the address and port at which that node can "
          + "be reached, as in 127.0.0.1:7001")
    }
  }

  /// The address that other nodes get. `0.0.0.0` and `::` mean "all of my addresses", and can't be
  /// dialled: an address of this machine replaces them.
  package static func told(bound: SocketAddress, isLoopbackOnly: Bool) -> SocketAddress {
    guard case .ip(let host, let port) = bound, let bytes = bytes(host), isWildcard(bytes) else {
      return bound
    }
    let isFour = !host.utf8.contains(UInt8(ascii: ":"))
    let own = isLoopbackOnly ? [] : interfaces().filter { !isLocal($0) }
    // A listener for all IPv6 addresses accepts IPv4, too.
    let found = own.first { isMapped($0) == isFour } ?? own.first { isMapped($0) }
    return .ip(host: found.map(text) ?? (isFour ? "127.0.0.1" : "::1"), port: port)
  }

  /// Whether `seed` is an address of this node, in any spelling.
  package static func isOwn(_ seed: SocketAddress, bound: SocketAddress, told: SocketAddress)
    -> Bool
  {
    if seed == bound || seed == told { return true }
    guard case .ip(let host, let port) = seed, let bytes = bytes(host) else { return false }
    for own in [bound, told] {
      guard case .ip(let ownHost, port) = own, let ownBytes = self.bytes(ownHost) else { continue }
      if bytes == ownBytes { return true }
      // A listener for all addresses can be reached at each of them, and `0.0.0.0` is dialled as
      // loopback.
      let isHere = isWildcard(bytes) || isLoopback(bytes) || interfaces().contains(bytes)
      if isWildcard(ownBytes), isHere { return true }
      if isWildcard(bytes), isLoopback(ownBytes) { return true }
    }
    return false
  }

  /// 16 bytes, the last four of which are those of an IPv4 address; nil for a name.
  private static func bytes(_ host: String) -> [UInt8]? {
    var four = in_addr()
    if unsafe inet_pton(AF_INET, host, &four) == 1 {
      let bytes = unsafe withUnsafeBytes(of: &four) { unsafe Array($0) }
      return mapped + bytes
    }
    var six = in6_addr()
    // The network interface follows the sign.
    let address = host.split(separator: "%", maxSplits: 1).first.map(String.init) ?? host
    guard unsafe inet_pton(AF_INET6, address, &six) == 1 else { return nil }
    return unsafe withUnsafeBytes(of: &six) { unsafe Array($0) }
  }

  private static let mapped: [UInt8] = Array(repeating: 0, count: 10) + [0xFF, 0xFF]

  private static func isMapped(_ bytes: [UInt8]) -> Bool { bytes.starts(with: mapped) }

  private static func isWildcard(_ bytes: [UInt8]) -> Bool {
    (isMapped(bytes) ? bytes.dropFirst(12) : bytes[...]).allSatisfy { $0 == 0 }
  }

  private static func isLoopback(_ bytes: [UInt8]) -> Bool {
    if isMapped(bytes) { return bytes[12] == 127 }
    return bytes.dropLast().allSatisfy { $0 == 0 } && bytes[15] == 1
  }

  /// Whether it can only be reached from this machine, or the same network segment.
  private static func isLocal(_ bytes: [UInt8]) -> Bool {
    isLoopback(bytes) || bytes[0] == 0xFE && bytes[1] & 0xC0 == 0x80
  }

  private static func text(_ bytes: [UInt8]) -> String {
    if isMapped(bytes) { return bytes.dropFirst(12).map(String.init).joined(separator: ".") }
    var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
    unsafe inet_ntop(AF_INET6, bytes, &text, socklen_t(text.count))
    return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
  }

  /// The addresses of this machine's interfaces that are up.
  private static func interfaces() -> [[UInt8]] {
    var first: UnsafeMutablePointer<ifaddrs>?
    guard unsafe getifaddrs(&first) == 0 else { return [] }
    defer { unsafe freeifaddrs(first) }
    var found: [[UInt8]] = []
    var next = unsafe first
    while let one = unsafe next {
      unsafe next = one.pointee.ifa_next
      guard let address = unsafe one.pointee.ifa_addr,
        unsafe one.pointee.ifa_flags & UInt32(IFF_UP) != 0
      else { continue }
      switch unsafe Int32(address.pointee.sa_family) {
      case AF_INET:
        let four = unsafe UnsafeRawPointer(address).loadUnaligned(as: sockaddr_in.self)
        let bytes = unsafe withUnsafeBytes(of: four.sin_addr) { unsafe Array($0) }
        found.append(mapped + bytes)
      case AF_INET6:
        let six = unsafe UnsafeRawPointer(address).loadUnaligned(as: sockaddr_in6.self)
        found.append(unsafe withUnsafeBytes(of: six.sin6_addr) { unsafe Array($0) })
      default: continue
      }
    }
    return found
  }
}
