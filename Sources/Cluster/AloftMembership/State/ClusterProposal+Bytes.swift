/// The first byte of an entry of the log, which says what the entry belongs to.
package enum LogEntryKind {
  package static let cluster: UInt8 = 1
  package static let session: UInt8 = 2
  /// The secret with which the texts of sessions' IDs are tagged.
  package static let sessionSecret: UInt8 = 3
}

extension ClusterProposal {
  private static let version: UInt8 = 1

  private enum Tag: UInt8 {
    case found = 1
    case admit, declareDead, leave, depart, forget, setDraining, setWeight, assignSlots
    // From form 2 on.
    case raiseForms, admitWhole
    // From form 3 on.
    case setLeases
    // From form 4 on.
    case served
    // From form 5 on.
    case noteStore
  }

  /// The entry for the log.
  package var bytes: [UInt8] {
    var writer = ByteWriter()
    writer.put(LogEntryKind.cluster)
    writer.put(Self.version)
    writer.put(proposer)
    writer.put(sequence)
    write(command, to: &writer)
    return writer.take()
  }

  private func write(_ command: ClusterCommand, to writer: inout ByteWriter) {
    func put(_ tag: Tag) { writer.put(tag.rawValue) }
    func put(_ tag: Tag, _ incarnation: Incarnation) {
      put(tag)
      writer.put(incarnation)
    }
    switch command {
    case .found(let cluster, let description, let birth):
      put(.found)
      writer.put(cluster)
      description.write(&writer)
      writer.put(birth)
    case .admit(let description, let birth, let former):
      put(description.isPlain ? .admit : .admitWhole)
      description.write(&writer, isWhole: !description.isPlain)
      writer.put(birth)
      former.write(&writer)
    case .declareDead(let incarnation, let silentMs):
      put(.declareDead, incarnation)
      writer.put(silentMs)
    case .leave(let incarnation): put(.leave, incarnation)
    case .depart(let incarnation): put(.depart, incarnation)
    case .forget(let incarnation): put(.forget, incarnation)
    case .setDraining(let incarnation, let isDraining):
      put(.setDraining, incarnation)
      writer.put(isDraining)
    case .setWeight(let incarnation, let weight):
      put(.setWeight, incarnation)
      writer.put(weight)
    case .assignSlots(let base, let runs):
      put(.assignSlots)
      writer.put(base)
      writer.put(UInt16(runs.count))
      for run in runs { run.write(&writer) }
    case .raiseForms(let form, let base, let leases):
      put(.raiseForms)
      writer.put(form)
      writer.put(base)
      write(leases, to: &writer)
    case .served(let history):
      put(.served)
      history.write(&writer)
    case .noteStore(let identity, let hasLost):
      put(.noteStore)
      writer.put(identity)
      writer.put(hasLost)
    case .setLeases(let base, let leases):
      put(.setLeases)
      writer.put(base)
      write(leases, to: &writer)
    }
  }

  private func write(_ leases: [LeaseTerm], to writer: inout ByteWriter) {
    writer.put(UInt16(leases.count))
    for lease in leases {
      writer.put(lease.life)
      writer.put(lease.milliseconds)
    }
  }

  /// Throws for an entry that isn't the cluster's, or has another form than `bytes`.
  package init(bytes: [UInt8]) throws(MalformedBytes) {
    self = try ByteReader.read(bytes) { reader throws(MalformedBytes) in try Self(&reader) }
  }

  private init(_ reader: inout ByteReader) throws(MalformedBytes) {
    guard try reader.byte() == LogEntryKind.cluster, try reader.byte() == Self.version else {
      throw MalformedBytes()
    }
    proposer = try reader.incarnation()
    sequence = try reader.long()
    command = try Self.command(&reader)
    try reader.end()
  }

  private static func command(_ reader: inout ByteReader) throws(MalformedBytes) -> ClusterCommand {
    switch try reader.value(Tag.self) {
    case .found:
      .found(
        cluster: try reader.long(), try MemberDescription(&reader), birth: try reader.long())
    case .admit:
      .admit(
        try MemberDescription(&reader), birth: try reader.long(), former: try NodeIdentity(&reader))
    case .admitWhole:
      .admit(
        try MemberDescription(&reader, isWhole: true), birth: try reader.long(),
        former: try NodeIdentity(&reader))
    case .declareDead: .declareDead(try reader.incarnation(), silentMs: try reader.word())
    case .leave: .leave(try reader.incarnation())
    case .depart: .depart(try reader.incarnation())
    case .forget: .forget(try reader.incarnation())
    case .setDraining: .setDraining(try reader.incarnation(), try reader.bool())
    case .setWeight: .setWeight(try reader.incarnation(), try reader.short())
    case .assignSlots: .assignSlots(base: try reader.epoch(), try runs(&reader))
    case .raiseForms:
      .raiseForms(try reader.byte(), base: try reader.epoch(), try leases(&reader))
    case .served: .served(try ServiceHistory(&reader))
    case .noteStore: .noteStore(identity: try reader.long(), hasLost: try reader.bool())
    case .setLeases: .setLeases(base: try reader.epoch(), try leases(&reader))
    }
  }

  private static func leases(_ reader: inout ByteReader) throws(MalformedBytes) -> [LeaseTerm] {
    var leases: [LeaseTerm] = []
    for _ in 0..<Int(try reader.short()) {
      leases.append(
        LeaseTerm(life: try reader.incarnation(), milliseconds: try reader.word()))
    }
    return leases
  }

  private static func runs(_ reader: inout ByteReader) throws(MalformedBytes) -> [SlotRun] {
    let count = Int(try reader.short())
    guard count <= Slot.count, count * SlotRun.byteCount <= reader.remaining else {
      throw MalformedBytes()
    }
    var runs: [SlotRun] = []
    runs.reserveCapacity(count)
    for _ in 0..<count { runs.append(try SlotRun(&reader)) }
    return runs
  }
}

extension SlotRun {
  static let byteCount = 5

  func write(_ writer: inout ByteWriter) {
    writer.put(first.rawValue)
    writer.put(count)
    writer.put(owner)
  }

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    first = Slot(rawValue: try reader.short())
    count = try reader.short()
    owner = try reader.node()
    guard count > 0, Int(first.rawValue) + Int(count) <= Slot.count else { throw MalformedBytes() }
  }
}

extension NodeIdentity {
  func write(_ writer: inout ByteWriter) {
    writer.put(cluster)
    writer.put(id)
    writer.put(incarnation)
  }

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    cluster = try reader.long()
    id = try reader.node()
    incarnation = try reader.incarnation()
  }
}
