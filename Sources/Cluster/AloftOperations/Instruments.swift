public import Aloft
public import AloftNode

/// The sources of the figures: a runtime, its node, and its pools.
///
/// ```swift
/// var instruments = Instruments(runtime, node: node)
/// instruments.add(redis, as: "redis")
/// ```
public struct Instruments: Sendable {
  package let runtime: Runtime
  /// Nil for a runtime without a cluster.
  package let place: NodePlace?
  package var node: Node? { place?.node }
  private var snapshots: SnapshotSource
  private var sources: [@Sendable () async -> [Reading]] = []

  /// A runtime, and its node if it has one.
  public init(_ runtime: Runtime, node: Node? = nil) {
    self.init(runtime, node.map { NodePlace($0) })
  }

  /// A runtime, and its node once that has joined.
  public init(_ runtime: Runtime, place: NodePlace) { self.init(runtime, .some(place)) }

  private init(_ runtime: Runtime, _ place: NodePlace?) {
    self.runtime = runtime
    self.place = place
    snapshots = SnapshotSource { await runtime.snapshot(reusingMs: $0) }
    guard let place else { return }
    sources.append {
      guard let node = place.node else { return [] }
      return await Reading.all(of: node) + Reading.versions(of: node.status()?.members ?? [])
    }
    sources.append {
      guard let resources = await place.node?.resources() else { return [] }
      return Reading.all(of: resources)
    }
  }

  /// Adds a pool, or renames one of the runtime's; its figures have the label `pool`.
  public mutating func add<Resource>(_ pool: Pool<Resource>, as name: String) {
    snapshots.added.append(.init(name: name, number: pool.number) { try? await pool.statistics })
  }

  /// Adds a figure of the program.
  package mutating func add(_ read: @escaping @Sendable () -> Reading) {
    sources.append { [read()] }
  }

  /// All present values. Reads counters that exist anyway, so nothing is added to a message's path.
  /// Figures of a node whose loop doesn't answer are left out.
  package func read() async -> [Reading] { await read(with: snapshot()) }

  /// See `SnapshotSource.snapshot`.
  func snapshot(reusingMs: UInt64 = 0) async -> RuntimeSnapshot {
    await snapshots.snapshot(reusingMs: reusingMs)
  }

  func read(with snapshot: RuntimeSnapshot) async -> [Reading] {
    var all: [Reading] = Reading.all(of: snapshot)
    let others: @Sendable () async -> [Reading] = { await snapshots.readings(missingIn: snapshot) }
    for source in sources + [others] { all += await soon(snapshot.patience, source) ?? [] }
    return all
  }
}

extension RuntimeSnapshot {
  /// How long to wait for a node's loop. The report of a stall must not miss a scraper's deadline.
  var patience: Duration {
    loops.contains(where: \.isStalled) ? .milliseconds(500) : OperationsServer.answerMax
  }
}
