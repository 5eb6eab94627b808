package import AloftMembership

/// The members that a node's cluster hasn't declared down, as each pong names them: a length, and
/// so many bytes with a bit for each node's number. Earlier releases neither send nor read it.
package struct LivingMembers: Hashable, Sendable {
  private var bits: [UInt8] = []

  package init(_ members: [NodeID]) {
    for number in members.map({ Int($0.rawValue) }) {
      while bits.count <= number / 8 { bits.append(0) }
      bits[number / 8] |= 1 << (number % 8)
    }
  }

  /// Nil if the rest of the pong names none.
  package init?(_ reader: inout ByteReader) {
    guard let count: UInt8 = try? reader.byte(), count > 0,
      let bits: [UInt8] = try? reader.array(Int(count))
    else { return nil }
    self.bits = bits
  }

  package func write(_ writer: inout ByteWriter) {
    writer.put(UInt8(bits.count))
    writer.put(raw: bits)
  }

  package func contains(_ id: NodeID) -> Bool {
    let number = Int(id.rawValue)
    return number / 8 < bits.count && bits[number / 8] & 1 << (number % 8) != 0
  }
}
