/// What a node tells its leader about itself, with each answer to a heartbeat.
package struct HealthReport: Hashable, Sendable {
  static let unheardMax: Int = 16

  var progress: LogProgress
  /// The longest stall of its disk in the last seconds.
  var slowestMs: UInt32
  /// The lease of its options.
  var leaseMinMs: UInt32
  /// The shortest lease with which it would have gone on accepting lately.
  var leaseNeededMs: UInt32
  /// Members that it suspects.
  var unheard: [Incarnation]

  package init(
    progress: LogProgress = LogProgress(), slowestMs: UInt32 = 0, leaseMinMs: UInt32 = 0,
    leaseNeededMs: UInt32 = 0, unheard: [Incarnation] = []
  ) {
    self.progress = progress
    self.slowestMs = slowestMs
    self.leaseMinMs = leaseMinMs
    self.leaseNeededMs = leaseNeededMs
    self.unheard = unheard
  }
}

/// What a leader tells a node with each heartbeat.
package struct HealthNote: Hashable, Sendable {
  /// The length of the lease that this heartbeat grants, if that is more than the receiver's own.
  var leaseMs: UInt32
  /// The receiver's.
  var ailment: Ailment?
  /// Living members that make no progress.
  var stalled: [NodeID]

  package init(leaseMs: UInt32 = 0, ailment: Ailment? = nil, stalled: [NodeID] = []) {
    self.leaseMs = leaseMs
    self.ailment = ailment
    self.stalled = stalled
  }
}

/// The end of a heartbeat, or of its answer, between nodes that read form 3.
package enum BeatAddition: Hashable, Sendable {
  case note(HealthNote)
  case report(HealthReport)

  /// A report ends in this byte if its sender's program is stuck, from format version 9 on.
  private enum Hung: UInt8 { case yes = 1 }

  func write(_ writer: inout ByteWriter) {
    switch self {
    case .note(let note):
      writer.put(note.leaseMs)
      writer.put(note.ailment?.rawValue ?? 0)
      writer.put(UInt8(note.stalled.count))
      for id in note.stalled { writer.put(id) }
    case .report(let report):
      writer.put(report.progress.stalledMs)
      writer.put(report.progress.applied)
      writer.put(report.slowestMs)
      writer.put(report.leaseMinMs)
      writer.put(report.leaseNeededMs)
      writer.put(UInt8(report.unheard.count))
      for life in report.unheard { writer.put(life) }
      if report.progress.isProgramHung { writer.put(Hung.yes.rawValue) }
    }
  }

  /// Nil if nothing follows the message, or it is of another kind.
  static func read(
    _ reader: inout ByteReader, behind message: ClusterMessage
  ) throws(MalformedBytes) -> BeatAddition? {
    guard reader.remaining > 0 else { return nil }
    switch message {
    case .beat:
      var note: HealthNote = HealthNote(leaseMs: try reader.word())
      note.ailment = Ailment(rawValue: try reader.byte())
      for _ in 0..<(try reader.byte()) { note.stalled.append(try reader.node()) }
      return .note(note)
    case .beatAnswer:
      var report: HealthReport = HealthReport()
      report.progress = LogProgress(stalledMs: try reader.word(), applied: try reader.long())
      report.slowestMs = try reader.word()
      report.leaseMinMs = try reader.word()
      report.leaseNeededMs = try reader.word()
      for _ in 0..<(try reader.byte()) { report.unheard.append(try reader.incarnation()) }
      if reader.remaining > 0 {
        report.progress.isProgramHung = try reader.value(Hung.self) == .yes
      }
      return .report(report)
    default: return nil
    }
  }
}
