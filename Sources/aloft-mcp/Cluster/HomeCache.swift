import AloftNodeMCP

/// The homes of other gateways' sessions, so that not each call has to ask the cluster. An entry
/// may be wrong: the home checks it.
struct HomeCache {
  private static let countMax: Int = 100_000

  private let lifetime: Duration
  private var homes: [String: NodeIncarnation] = [:]
  private var clearAt: Duration = .zero
  /// By node: gateways that are being shut down. A call that met the end of their link would
  /// count as lost, so they aren't asked again.
  private var leaving: [Int: (home: NodeIncarnation, until: Duration)] = [:]

  /// Asking the cluster is what keeps a session from expiring, so entries last a part of `idle`.
  init(idle: Duration) { lifetime = min(idle / 4, .seconds(30)) }

  func home(of session: String, now: Duration) -> NodeIncarnation? {
    guard now < clearAt, let home = homes[session], !isLeaving(home, now: now) else { return nil }
    return home
  }

  func isLeaving(_ home: NodeIncarnation, now: Duration) -> Bool {
    leaving[home.node].map { $0.home == home && now < $0.until } ?? false
  }

  mutating func declined(by home: NodeIncarnation, now: Duration) {
    leaving[home.node] = (home, now + .seconds(30))
  }

  mutating func keep(_ home: NodeIncarnation, of session: String, now: Duration) {
    if now >= clearAt || homes.count >= Self.countMax { (homes, clearAt) = ([:], now + lifetime) }
    homes[session] = home
  }

  mutating func forget(_ session: String) { homes[session] = nil }
}
