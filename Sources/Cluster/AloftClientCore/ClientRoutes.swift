package import AloftEngine

/// The addresses that a client tries in turn. The addresses of host names may change while the
/// client runs: a machine or container that restarts may have another one.
package struct ClientRoutes {
  /// The given addresses, with those to which their names were resolved.
  private var given: [(address: SocketAddress, found: [SocketAddress])]
  package private(set) var all: [SocketAddress] = []
  private let isShuffled: Bool
  private let random: () -> UInt64
  /// The index of the address that was tried last.
  private var last = 0

  /// - Parameter isShuffled: whether the addresses are tried in a random order. In the given one,
  ///   all clients of a node would go to the same other node when it dies.
  package init(
    _ addresses: [SocketAddress], isShuffled: Bool,
    random: @escaping () -> UInt64 = { .random(in: 0...UInt64.max) }
  ) {
    given = addresses.map { ($0, $0.isName ? [] : [$0]) }
    (self.isShuffled, self.random) = (isShuffled, random)
    gather()
  }

  /// The addresses that have to be resolved, with their indices.
  package var names: [(place: Int, address: SocketAddress)] {
    given.enumerated().filter { $0.element.address.isName }.map { ($0.offset, $0.element.address) }
  }

  /// A name was resolved to these addresses.
  package mutating func found(_ addresses: [SocketAddress], at place: Int) {
    given[place].found = addresses
    gather()
  }

  private mutating func gather() {
    let found = given.flatMap(\.found)
    // Shuffled addresses keep their order when others come or go.
    let tried = all.indices.contains(last) ? all[last] : nil
    all = isShuffled ? all.filter { found.contains($0) } : []
    for address in found where !all.contains(address) {
      all.insert(address, at: isShuffled ? Int(random() % UInt64(all.count + 1)) : all.count)
    }
    if let tried, let place = all.firstIndex(of: tried) { last = place }
  }

  /// Nil as long as no name is resolved.
  package mutating func nextAddress() -> SocketAddress? {
    if all.isEmpty { return nil }
    last = (last + 1) % all.count
    return all[last]
  }
}
