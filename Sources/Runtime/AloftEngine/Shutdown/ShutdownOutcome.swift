/// The result of a shutdown, or of the drain of one listener, on one loop or summed over several.
package struct ShutdownOutcome: Sendable {
  /// What was cut off.
  package var report: ShutdownReport = .init()
  /// The waits that the program could have avoided.
  var waits: WaitCauses = []
  /// Nil if the runtime was ended at once.
  var tookMs: UInt64?
}

extension ShutdownOutcome {
  init(sumOf parts: [ShutdownOutcome]) {
    self.init(tookMs: parts.compactMap(\.tookMs).max())
    for part in parts {
      report.add(part.report)
      waits.formUnion(part.waits)
    }
  }

  /// The sum for the loops of a runtime, which have ended.
  init(of loops: [EventLoop]) { self.init(sumOf: loops.withNodeLoop.map(\.shutdown.outcome)) }
}
