extension ClusterState {
  /// The whole state, in the form that `init(snapshot:)` reads.
  package var snapshot: [UInt8] {
    var writer = ByteWriter()
    let isWhole = forms > Forms.first
    writer.put(isWhole ? 2 : 1 as UInt8)
    if isWhole { writer.put(forms) }
    writer.put(cluster)
    writer.put(epoch)
    writer.put(slotsEpoch)
    writer.put(refusals)
    writer.put(malformed)
    writer.put(appliedIndex)
    writer.put(lastID)
    writer.put(UInt16(members.count))
    for member in members { member.write(&writer, isWhole: isWhole) }
    // In the same order on all nodes.
    writer.put(UInt16(windows.count))
    for (incarnation, window) in windows.sorted(by: { $0.key < $1.key }) {
      writer.put(incarnation)
      window.write(&writer)
    }
    slots.write(&writer)
    if forms >= Forms.extended { history.write(&writer) }
    if forms >= Forms.timed {
      writer.put(storeIdentity)
      writer.put(lossIndex)
    }
    return writer.take()
  }

  package init(snapshot: [UInt8]) throws(MalformedBytes) {
    self = try ByteReader.read(snapshot) { reader throws(MalformedBytes) in try Self(&reader) }
  }

  private init(_ reader: inout ByteReader) throws(MalformedBytes) {
    let version = try reader.byte()
    guard version == 1 || version == 2 else { throw MalformedBytes() }
    if version == 2 { forms = try reader.byte() }
    cluster = try reader.long()
    epoch = try reader.epoch()
    slotsEpoch = try reader.epoch()
    refusals = try reader.long()
    malformed = try reader.long()
    appliedIndex = try reader.long()
    lastID = try reader.byte()
    for _ in 0..<Int(try reader.short()) {
      let member = try Member(&reader, isWhole: version == 2)
      guard members.last.map({ $0.id < member.id }) ?? true else { throw MalformedBytes() }
      members.append(member)
    }
    for _ in 0..<Int(try reader.short()) {
      windows[try reader.incarnation()] = try ProposalWindow(&reader)
    }
    slots = try SlotTable(&reader)
    if forms >= Forms.extended { history = try ServiceHistory(&reader) }
    if forms >= Forms.timed { (storeIdentity, lossIndex) = try (reader.long(), reader.long()) }
    try reader.end()
  }
}
