public import AloftNode
import Synchronization

/// The place of a future node: for an operations page that answers before the node has joined, and
/// while it ends.
///
/// ```swift
/// let place = NodePlace()
/// let operations = OperationsServer(Instruments(runtime, place: place), journal: journal)
/// try await operations.listen(on: SocketAddress("127.0.0.1", 9_464))
/// place.set(try await runtime.join(options) { journal.note($0) })
/// ```
/// Until `set` is called, `/health` returns 200 and `/ready` 503.
public final class NodePlace: Sendable {
  package enum Standing: Sendable {
    /// The node tries to join.
    case joining
    case member(Node)
    /// The node was told to stop.
    case stopping
    /// The node has ended by itself, for this reason.
    case ended(String)
  }

  private let state: Mutex<Standing>

  /// The place of a node that has not joined yet.
  public init() { state = Mutex(.joining) }

  init(_ node: Node) { state = Mutex(.member(node)) }

  /// The node has joined. Any thread.
  public func set(_ node: Node) { state.withLock { $0 = .member(node) } }

  /// The node was told to stop, and `/ready` reports that. Any thread.
  public func stop() { state.withLock { $0 = .stopping } }

  /// The node has ended by itself: `/health` returns 503 from now on. Any thread.
  public func end(_ reason: String) { state.withLock { $0 = .ended(reason) } }

  package var standing: Standing { state.withLock { $0 } }

  package var node: Node? {
    if case .member(let node) = standing { node } else { nil }
  }
}
