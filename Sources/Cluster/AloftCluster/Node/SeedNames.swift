import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership

/// A node's seeds, some of which may be host names: all addresses of a host are seeds.
///
/// Names are resolved again as long as the node asks to be admitted, or a member is down, because
/// machines and containers may start late, and restart with other addresses. On the node's loop,
/// which never waits for a name server.
final class SeedNames {
  /// The pause between an answer and the next query, so that name servers aren't overloaded.
  private static let period: UInt64 = 1_000_000_000

  private let hosts: HostNames
  private let loop: EventLoop
  private var routes: ClientRoutes
  /// By place: when each name may be resolved again. Names that are being resolved have no entry.
  private var nextAt: [Int: UInt64] = [:]
  /// The last report about each name, by its place.
  private var problems: [Int: String] = [:]
  /// Set to nil at the node's end, during its lifetime.
  private unowned(unsafe) var node: ClusterNode?

  init(_ seeds: [SocketAddress], _ hosts: HostNames, of node: ClusterNode) {
    self.hosts = hosts
    loop = node.loop
    routes = ClientRoutes(seeds, isShuffled: false)
    unsafe self.node = node
  }

  func end() { unsafe node = nil }

  /// The addresses that are known at present.
  var addresses: [SocketAddress] { routes.all }

  /// Resolves the names, except for those that were resolved just now.
  func ask() {
    let now = loop.machine.now()
    for (place, name) in routes.names where now >= nextAt[place] ?? 0 {
      nextAt[place] = .max
      hosts.find(name, on: loop) { [weak self] in self?.found($0, name, at: place) }
    }
  }

  private func found(_ answer: HostNames.Answer, _ name: SocketAddress, at place: Int) {
    nextAt[place] = loop.machine.now() + Self.period
    guard let node = unsafe node else { return }
    switch answer {
    case .found(let all):
      let others = all.filter { !node.isOwn($0) }
      let before = routes.all
      routes.found(others, at: place)
      if routes.all != before { node.seedsChanged(from: before, to: routes.all) }
      let isAlone = "its name has no other address than this node's yet, and is resolved again"
      guard node.core.isSeeking else { return }
      report(others.isEmpty ? .itself : nil, isAlone, name, at: place)
    // The addresses that were known may still be valid.
    case .failed(let why):
      if node.core.isSeeking { report(.unknownHost, why.description, name, at: place) }
    }
  }

  /// Reports a problem once, until it changes; nil for none.
  private func report(
    _ reason: LinkRefusal?, _ why: String, _ name: SocketAddress, at place: Int
  ) {
    guard let reason else {
      problems[place] = nil
      return
    }
    guard problems.updateValue(why, forKey: place) != why, let node = unsafe node else { return }
    node.report(.refused(address: "\(name)", .init(reason: reason, why: why)))
  }
}

extension ClusterNode {
  /// Called at each tick. While a member is down, all seeds are dialled: it may be back at another
  /// address without its disk, and must learn of this cluster before it serves one of its own.
  func followSeeds() {
    guard let seedNames else { return }
    let isMissing: Bool = core.isMember && core.state.members.contains { $0.status == .down }
    if core.isSeeking || isMissing { seedNames.ask() }
    guard isMissing || !searched.isEmpty else { return }
    let former: Set<SocketAddress> = searched
    searched = isMissing ? Set(seedNames.addresses) : []
    for address in searched.subtracting(former) { links.connect(to: address) }
    for address in former.subtracting(searched) { dialNoMore(address) }
  }

  /// Whether this is an address of the node itself.
  func isOwn(_ seed: SocketAddress) -> Bool {
    NodeAddress.isOwn(seed, bound: address, told: options.advertise ?? address)
  }

  /// Names have other addresses than before. Former addresses without a node aren't dialled any
  /// more.
  func seedsChanged(from former: [SocketAddress], to seeds: [SocketAddress]) {
    for address in former where !seeds.contains(address) && asked.remove(address) != nil {
      dialNoMore(address)
    }
    handle(.seeds(seeds.map { "\($0)" }))
  }
}
