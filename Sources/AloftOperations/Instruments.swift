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
    sources.append { Reading.all(of: runtime.statistics) }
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

  /// Adds a pool; its figures have the label `pool`.
  public mutating func add<Resource>(_ pool: Pool<Resource>, as name: String) {
    sources.append {
      guard let statistics = try? await pool.statistics else { return [] }
      return Reading.all(of: statistics, labels: [("pool", name)])
    }
  }

  /// Adds a figure of the program.
  package mutating func add(_ read: @escaping @Sendable () -> Reading) {
    sources.append { [read()] }
  }

  /// All present values. Reads counters that exist anyway, so nothing is added to a message's path.
  /// Figures of a loop that doesn't answer are left out.
  package func read() async -> [Reading] {
    var all: [Reading] = []
    for source in sources { all += await soon(OperationsServer.answerMax, source) ?? [] }
    return all
  }
}
