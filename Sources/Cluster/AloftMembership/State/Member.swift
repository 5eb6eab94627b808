/// The role of a member, as configured by its operator.
package enum MemberRole: UInt8, Hashable, Sendable {
  /// May vote, and owns slots.
  case voter
  /// Never votes; gets the log, and owns slots.
  case standby
  /// May vote, and owns no slots: a tie-breaker in a third zone.
  case witness
}

package enum MemberStatus: UInt8, Hashable, Sendable {
  case up
  /// It leaves: it gets no new slots, and has left once it owns none.
  case leaving
  /// Declared dead: this incarnation is over. The node may return with a new one.
  case down
  /// It has left for good. Its number is remembered until it is needed.
  case left
}

/// What a node reports about itself when it asks to be admitted.
package struct MemberDescription: Hashable, Sendable {
  /// 1 to 64 bytes, unique in the cluster.
  package var name: String
  /// The address for other nodes: 1 to 128 bytes.
  package var address: String
  /// Nodes that may fail together have the same zone: 0 to 64 bytes.
  package var zone: String
  /// Its share of the slots, relative to the others'; 0 for none.
  package var weight: UInt16
  package var role: MemberRole
  /// The newest form that it reads; see `Forms`.
  package var forms = Forms.first
  /// How long it goes on accepting requests without a majority; 0 when that isn't known.
  package var leaseMs: UInt32 = 0

  package init(
    name: String, address: String, zone: String = "", weight: UInt16 = 100,
    role: MemberRole = .voter
  ) {
    self.name = name
    self.address = address
    self.zone = zone
    self.weight = weight
    self.role = role
  }

  package var isValid: Bool {
    (1...64).contains(name.utf8.count) && (1...128).contains(address.utf8.count)
      && zone.utf8.count <= 64
  }

  /// The part that form 1 can contain.
  package var plain: MemberDescription {
    var plain = self
    plain.forms = Forms.first
    plain.leaseMs = 0
    return plain
  }

  /// The same for a node that claims to read no newer form than this one.
  func reading(_ forms: UInt8) -> MemberDescription {
    var limited = self
    limited.forms = forms
    return limited
  }

  var isPlain: Bool { self == plain }

  /// - Parameter isWhole: including the fields of form 2.
  func write(_ writer: inout ByteWriter, isWhole: Bool = false) {
    writer.put(name)
    writer.put(address)
    writer.put(zone)
    writer.put(weight)
    writer.put(role.rawValue)
    guard isWhole else { return }
    writer.put(forms)
    writer.put(leaseMs)
  }

  init(_ reader: inout ByteReader, isWhole: Bool = false) throws(MalformedBytes) {
    name = try reader.text()
    address = try reader.text()
    zone = try reader.text()
    weight = try reader.short()
    role = try reader.value(MemberRole.self)
    guard isWhole else { return }
    forms = try reader.byte()
    leaseMs = try reader.word()
  }
}

/// The cluster, number and incarnation of a node: stored beside its log, and proved when it
/// returns. All 0 before it was first admitted.
package struct NodeIdentity: Hashable, Sendable {
  package var cluster: UInt64
  package var id: NodeID
  package var incarnation: Incarnation

  package init(cluster: UInt64, id: NodeID, incarnation: Incarnation) {
    self.cluster = cluster
    self.id = id
    self.incarnation = incarnation
  }

  package static let none = NodeIdentity(
    cluster: 0, id: NodeID(rawValue: 0), incarnation: Incarnation(rawValue: 0))
}

/// A node, as all nodes know it.
package struct Member: Hashable, Sendable {
  package let id: NodeID
  package internal(set) var incarnation: Incarnation
  /// A random number that this incarnation chose when it asked to be admitted, so that a repeated
  /// request admits it once.
  package internal(set) var birth: UInt64
  package var description: MemberDescription
  package internal(set) var status: MemberStatus
  package internal(set) var isDraining = false
  /// Log index of the last change of its status.
  package internal(set) var changedAt: UInt64

  package var name: String { description.name }

  /// This incarnation isn't over, as far as the cluster knows.
  package var isAlive: Bool { status == .up || status == .leaving }

  /// Whether it may have a vote.
  package var mayVote: Bool { status == .up && description.role != .standby }

  /// Whether it may own slots.
  package var takesSlots: Bool {
    status == .up && !isDraining && description.role != .witness && description.weight > 0
  }

  func write(_ writer: inout ByteWriter, isWhole: Bool) {
    writer.put(id)
    writer.put(incarnation)
    writer.put(birth)
    description.write(&writer, isWhole: isWhole)
    writer.put(status.rawValue)
    writer.put(isDraining)
    writer.put(changedAt)
  }

  init(_ reader: inout ByteReader, isWhole: Bool) throws(MalformedBytes) {
    id = try reader.node()
    incarnation = try reader.incarnation()
    birth = try reader.long()
    description = try MemberDescription(&reader, isWhole: isWhole)
    status = try reader.value(MemberStatus.self)
    isDraining = try reader.bool()
    changedAt = try reader.long()
    guard id.rawValue != 0, description.isValid else { throw MalformedBytes() }
  }

  package init(
    id: NodeID, incarnation: Incarnation, birth: UInt64, description: MemberDescription,
    status: MemberStatus = .up
  ) {
    self.id = id
    self.incarnation = incarnation
    self.birth = birth
    self.description = description
    self.status = status
    changedAt = incarnation.rawValue
  }
}
