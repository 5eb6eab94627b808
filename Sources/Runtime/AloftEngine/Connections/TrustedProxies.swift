import AloftAtomics
import Synchronization

/// The peers that begin their connections with a PROXY header: `ConnectionOptions.trustedProxies`.
package struct TrustedProxies: Hashable, Sendable {
  private struct Network: Hashable, Sendable {
    let bits: UInt128
    let mask: UInt128
  }

  private var networks: [Network] = []
  private var hasUnix: Bool = false

  /// - Throws: `invalidOption`.
  package init(_ entries: [String]) throws(AloftError) {
    for entry in entries {
      if entry == "unix" { hasUnix = true } else { networks.append(try Self.network(entry)) }
    }
  }

  private static func network(_ entry: String) throws(AloftError) -> Network {
    func refusal(_ problem: String) -> AloftError {
      AloftError(.invalidOption, "trustedProxies has \"\(entry)\": \(problem)")
    }
    let parts: [Substring] = entry.split(
      separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
    guard let address = IPAddress(literal: String(parts[0])) else {
      throw refusal("an entry must be an IP address, a network such as 10.0.0.0/8, or \"unix\"")
    }
    guard parts.count == 2 else { return Network(bits: address.bits, mask: UInt128.max) }
    let width: Int = address.isVersion4 ? 32 : 128
    guard parts[1].allSatisfy({ $0.isNumber }), let length = Int(parts[1]), length <= width else {
      throw refusal("the length of the prefix must be between 0 and \(width)")
    }
    let mask: UInt128 = UInt128.max << UInt128(width - length)
    guard address.bits & mask == address.bits else {
      throw refusal("the address has bits set beyond its prefix of \(length)")
    }
    return Network(bits: address.bits, mask: mask)
  }

  package func contains(_ peer: SocketAddress) -> Bool {
    guard case .ip(let host, _) = peer else { return hasUnix }
    let literal: Substring = host.prefix { $0 != "%" }
    guard let address = IPAddress(literal: String(literal)) else { return false }
    return networks.contains { (network: Network) -> Bool in
      address.bits & network.mask == network.bits
    }
  }

  // MARK: By number

  /// Each different list, until the process ends. `ConnectionSettings` names one by its number, so
  /// that copies of settings count no reference.
  private static let known: Mutex<[TrustedProxies]> = Mutex([])

  /// Never 0, and the same for equal lists.
  func register() -> UInt32 {
    Self.known.withLock { (known: inout [TrustedProxies]) -> UInt32 in
      if let place = known.firstIndex(of: self) { return UInt32(place + 1) }
      known.append(self)
      return UInt32(known.count)
    }
  }

  /// The list for which `register` has returned this number.
  static func registered(as number: UInt32) -> TrustedProxies {
    known.withLock { (known: inout [TrustedProxies]) -> TrustedProxies in known[Int(number) - 1] }
  }
}
