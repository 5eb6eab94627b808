import AloftNodeMCP
import Synchronization

/// The homes of other gateways' sessions, so that not each call has to ask the cluster. An entry
/// may be wrong: the home checks it.
final class HomeCache: Sendable {
  private struct State {
    var homes: [String: NodeIncarnation] = [:]
    var clearAt: Duration = .zero
    /// By node: gateways that are being shut down. A call that met the end of their link would
    /// count as lost, so they aren't asked again.
    var leaving: [Int: (home: NodeIncarnation, until: Duration)] = [:]
  }

  private static let countMax: Int = 100_000

  private let lifetime: Duration
  private let state = Mutex(State())

  /// Asking the cluster is what keeps a session from expiring, so entries last a part of `idle`.
  init(idle: Duration) { lifetime = min(idle / 4, .seconds(30)) }

  func home(of session: String, now: Duration) -> NodeIncarnation? {
    let home: NodeIncarnation? = state.withLock { now < $0.clearAt ? $0.homes[session] : nil }
    return home.flatMap { isLeaving($0, now: now) ? nil : $0 }
  }

  func isLeaving(_ home: NodeIncarnation, now: Duration) -> Bool {
    state.withLock { $0.leaving[home.node] }.map { $0.home == home && now < $0.until } ?? false
  }

  func declined(by home: NodeIncarnation, now: Duration) {
    state.withLock { $0.leaving[home.node] = (home, now + .seconds(30)) }
  }

  func keep(_ home: NodeIncarnation, of session: String, now: Duration) {
    state.withLock { state in
      if now >= state.clearAt || state.homes.count >= Self.countMax {
        state.homes = [:]
        state.clearAt = now + lifetime
      }
      state.homes[session] = home
    }
  }

  func forget(_ session: String) { state.withLock { $0.homes[session] = nil } }
}
