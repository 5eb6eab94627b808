internal import AloftAtomics
public import AloftEngine
internal import AloftFigures
internal import AloftUV

extension Runtime {
  /// The state of the loops, connections, mailboxes, pools and workers.
  ///
  /// May be called from any task, also during and after a shutdown. Each loop looks through its
  /// tables in short steps. A stalled loop isn't waited for, and a busy one up to `limit`.
  public func snapshot(within limit: Duration = .seconds(1)) async -> RuntimeSnapshot {
    await SnapshotRequest.take(group.names, withinMs: UInt32(clamping: limit.milliseconds))
  }

  /// Takes a snapshot without a task. May be called on any thread, and never blocks.
  ///
  /// `body` is called once and must not block: on the calling event loop, or on any thread if the
  /// caller is no loop or has ended.
  public func snapshot(
    within limit: Duration = .seconds(1), _ body: @escaping @Sendable (RuntimeSnapshot) -> Void
  ) {
    SnapshotRequest.beginHere(group.names, withinMs: UInt32(clamping: limit.milliseconds), body)
  }

  /// A snapshot for one of many viewers, which doesn't ask a loop again within this time.
  package func snapshot(reusingMs: UInt64) async -> RuntimeSnapshot {
    await SnapshotRequest.take(group.names, reusingMs: reusingMs)
  }

  /// Any thread: where stalls go if the program has no hook for them. The last one counts.
  package func logStalls(_ log: @escaping @Sendable (LoopStall) -> Void) {
    group.monitor?.logStalls(log)
  }
}

extension RuntimeSnapshot {
  /// The figures in Prometheus' text format, version 0.0.4, without the single connections.
  public var prometheusText: String {
    var exposition = Exposition()
    exposition.add(Reading.all(of: self))
    return exposition.text
  }
}
