public import Aloft
package import AloftFigures
public import Metrics
public import ServiceLifecycle

/// Reports the statistics of a runtime and its pools to swift-metrics at an interval; with
/// `AloftService` also those of its node.
///
/// Names follow Prometheus' conventions: the prefix `aloft_`, the unit, and the suffix `_total`.
/// Counters are read from the runtime's own, so this adds nothing to the path of a message.
///
/// ```swift
/// var metrics = MetricsService(runtime)
/// metrics.add(redis, as: "redis")
/// ```
public struct MetricsService: Service {
  private let interval: Duration
  private let factory: any MetricsFactory
  private var snapshots: SnapshotSource
  private var sources: [@Sendable () async -> [Reading]] = []

  /// - Parameters:
  ///   - interval: the time between two reports; at most the interval at which the collector
  ///     scrapes.
  ///   - factory: makes the metrics; by default the process's own.
  public init(
    _ runtime: Runtime, every interval: Duration = .seconds(5),
    factory: any MetricsFactory = MetricsSystem.factory
  ) {
    precondition(interval > .zero, "MetricsService: interval must be above 0, not \(interval)")
    self.interval = interval
    self.factory = factory
    snapshots = SnapshotSource { await runtime.snapshot(reusingMs: $0) }
  }

  /// Has something else read as well.
  package mutating func add(_ source: @escaping @Sendable () async -> [Reading]) {
    sources.append(source)
  }

  /// Adds a pool; its metrics have the label `pool`.
  public mutating func add<Resource>(_ pool: Pool<Resource>, as name: String) {
    snapshots.added.append(.init(name: name, number: pool.number) { try? await pool.statistics })
  }

  public func run() async throws {
    var recorder = Recorder(factory: factory)
    var isOver = false
    while !isOver {
      await record(&recorder)
      do {
        try await cancelWhenGracefulShutdown { try await Task.sleep(for: interval) }
      } catch {
        isOver = true
      }
    }
    // What the last moments were.
    await record(&recorder)
    try Task.checkCancellation()
  }

  private func record(_ recorder: inout Recorder) async {
    // A gauge would outlive a mailbox, or a pool that nobody has added.
    let snapshot = await snapshots.snapshot(withAllPools: false)
    let own = Reading.lasting(of: snapshot) + snapshot.pools.flatMap { Reading.all(of: $0) }
    for reading in own { recorder.record(reading) }
    for reading in await snapshots.readings(missingIn: snapshot) { recorder.record(reading) }
    for source in sources {
      for reading in await source() { recorder.record(reading) }
    }
  }
}
