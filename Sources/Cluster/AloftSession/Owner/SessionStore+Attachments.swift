package import AloftMembership

/// A connection to any node, in an incarnation of that node.
package struct SessionConnection: Hashable, Sendable {
  package var node: NodeID
  package var incarnation: Incarnation
  /// The node's own number for it.
  package var number: UInt64

  /// In the number of a connection that is told of events and of the end, but is no use.
  package static var passiveBit: UInt64 { 1 << 63 }
  var isPassive: Bool { number & Self.passiveBit != 0 }

  package init(node: NodeID, incarnation: Incarnation, number: UInt64) {
    self.node = node
    self.incarnation = incarnation
    self.number = number
  }
}

extension SessionStore {
  /// The entry since which the session's slot has its present owner; 0 for a session in one node's
  /// memory.
  func holdSince(_ number: UInt32) -> UInt64 {
    records[number].id.slot.map { fence.since[Int($0.rawValue)] } ?? 0
  }

  /// Whether the connection uses the session, as far as this node knows: the slot has the same
  /// owner as then, and the connection's node is alive, or has begun an incarnation that this node
  /// hasn't heard of.
  func isCurrent(_ attachment: AttachmentRecord, since: UInt64) -> Bool {
    attachment.since == since
      && (fence.lives[Int(attachment.node)] == attachment.incarnation
        || attachment.incarnation > appliedIndex)
  }

  /// Whether a connection that isn't passive is attached, or was until its node ended.
  func isKeptAlive(_ number: UInt32) -> Bool {
    former?.moveAttachments(to: number, of: self)
    var next: UInt32 = records[number].attachment
    while next != 0, attachments[next].number & SessionConnection.passiveBit != 0 {
      next = attachments[next].next
    }
    return next != 0
  }

  func attachmentCount(_ number: UInt32) -> Int { attachmentList(number).count }

  private func attachmentList(_ number: UInt32) -> [AttachmentRecord] {
    former?.moveAttachments(to: number, of: self)
    var next = records[number].attachment
    if next == 0 { return [] }
    var list: [AttachmentRecord] = []
    let since = holdSince(number)
    while next != 0 {
      if isCurrent(attachments[next], since: since) { list.append(attachments[next]) }
      next = attachments[next].next
    }
    return list
  }

  func connections(_ number: UInt32) -> [SessionConnection] {
    attachmentList(number).map {
      SessionConnection(
        node: NodeID(rawValue: $0.node), incarnation: Incarnation(rawValue: $0.incarnation),
        number: $0.number)
    }
  }

  func attach(_ number: UInt32, _ connection: SessionConnection) {
    let fresh: UInt32 = attachments.take(&slabs.pages)
    attachments[fresh].since = holdSince(number)
    attachments[fresh].node = connection.node.rawValue
    attachments[fresh].incarnation = connection.incarnation.rawValue
    attachments[fresh].number = connection.number
    attachments[fresh].next = records[number].attachment
    records[number].attachment = fresh
  }

  /// Removes the attachments that aren't wanted any more; returns true if there were any.
  @inline(__always)
  func detach(_ number: UInt32, where isOver: (AttachmentRecord) -> Bool) -> Bool {
    var previous: UInt32 = 0
    var next = records[number].attachment
    var found = false
    while next != 0 {
      let current = next
      next = attachments[current].next
      guard isOver(attachments[current]) else {
        previous = current
        continue
      }
      found = true
      if previous == 0 {
        records[number].attachment = next
      } else {
        attachments[previous].next = next
      }
      attachments.give(current)
    }
    return found
  }

  func detachAll(_ number: UInt32) {
    if records[number].attachment != 0 { _ = detach(number) { _ in true } }
  }
}

extension SessionStore {
  /// Copies a session in this node's memory from the store that this one replaces.
  func bringOver(_ old: UInt32, from other: SessionStore) -> UInt32 {
    let number: UInt32 = records.take(&slabs.pages)
    let was = other.records[old]
    var record = was
    unsafe record.block = nil
    unsafe record.keys = nil
    unsafe record.outbox = nil
    (record.keyCount, record.eventCount, record.writers, record.attachment) = (0, 0, 0, 0)
    record.hasTimer = false
    (record.inFlight, record.mark) = (0, snapshot.generation)
    records[number] = record
    link(number, was.id)
    records[number].flags = was.flags
    joinPrincipal(number, other.principal(of: old))
    unsafe setBlock(number, name: other.nameBytes(old), state: other.stateBytes(old))
    if was.phase == .closed { tombstones += 1 } else { countOpen(number, 1) }
    var keys = unsafe ByteReader(other.keyBytes(old))
    while let key = try? keys.long(), let version = try? keys.long(), let value = try? keys.long() {
      remember(number, key, version: version, value)
    }
    for event in other.events(SessionRef(number: old)).events {
      unsafe event.withUnsafeBytes { unsafe addEvent(number, $0) }
    }
    if let keys: EventKeys = other.histories[old]?.keys { restoreHistory(keys, number) }
    copyExtras(of: old, from: other, to: number)
    for connection in other.connections(old) { attach(number, connection) }
    return number
  }
}
