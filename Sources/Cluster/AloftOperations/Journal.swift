public import AloftNode
import AloftSystem
import Synchronization

/// The latest events of a cluster, as seen by one node, and how long it took until others had taken
/// over the slots of dead nodes.
///
/// ```swift
/// let journal = Journal()
/// let node = try await runtime.join(options) { journal.note($0) }
/// ```
public final class Journal: Sendable {
  /// As many as fit on a screen or two.
  private static let entriesMax = 64
  /// When the cluster has agreed on a death, the slots have new owners within a lease, of 1.5 s at
  /// most. A node whose slots are left alone for longer had none.
  private static let ownersWithin = Duration.seconds(5)

  package struct Entry {
    /// Milliseconds since 1970.
    package let time: Int64
    let event: Node.Event
  }

  /// A node died, and its slots have new owners.
  package struct Failover {
    package let time: Int64
    package let peer: Node.Peer
    /// From the detection of the death to the new owners, on this node.
    package let took: Duration
  }

  private struct Death {
    let since: ContinuousClock.Instant
    /// When the cluster agreed.
    var agreed: ContinuousClock.Instant?
  }

  private struct State {
    var entries: [Entry] = []
    var failovers: [Failover] = []
    var failoversCount: UInt64 = 0
    /// Nodes that were detected as dead, and whose slots have no new owners yet.
    var dying: [Node.Peer: Death] = [:]
  }

  private let state = Mutex(State())

  public init() {}

  /// Adds an event. Any thread; doesn't block.
  public func note(_ event: Node.Event) {
    note(event, at: .now, time: Self.wallClock())
  }

  package func note(_ event: Node.Event, at instant: ContinuousClock.Instant, time: Int64) {
    state.withLock { state in
      switch event {
      case .dead(let peer): state.dying[peer] = state.dying[peer] ?? Death(since: instant)
      case .down(let peer): state.dying[peer, default: Death(since: instant)].agreed = instant
      case .up(let peer), .cleared(let peer), .left(let peer):
        state.dying = state.dying.filter { $0.key.node != peer.node }
      case .slotsChanged:
        let dead = state.dying.filter { ($0.value.agreed ?? instant) + Self.ownersWithin > instant }
        for (peer, death) in dead.sorted(by: { $0.value.since < $1.value.since }) {
          let took = death.since.duration(to: instant)
          Self.append(Failover(time: time, peer: peer, took: took), to: &state.failovers)
          state.failoversCount += 1
        }
        state.dying = [:]
        // Refusals are too frequent to be listed.
        return
      default: break
      }
      Self.append(Entry(time: time, event: event), to: &state.entries)
    }
  }

  private static func append<Item>(_ item: Item, to list: inout [Item]) {
    if list.count == entriesMax { list.removeFirst() }
    list.append(item)
  }

  static func wallClock() -> Int64 {
    var time = timespec()
    unsafe clock_gettime(CLOCK_REALTIME, &time)
    return Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
  }

  /// The events, oldest first.
  package var entries: [Entry] { state.withLock { $0.entries } }
  package var failovers: [Failover] { state.withLock { $0.failovers } }
  package var failoversCount: UInt64 { state.withLock { $0.failoversCount } }
}
