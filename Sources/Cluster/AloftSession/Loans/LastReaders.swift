internal import AloftMembership

/// For each of an owner's sessions, the other node that has last read it, and at which version.
///
/// It keeps a fingerprint of those by the record's number. A record that has moved, or that shares
/// its place, can only get its loan a read sooner or later.
struct LastReaders {
  /// 2 MiB.
  private static var placesMax: Int { 1 << 20 }

  private var fingerprints: [UInt16] = []

  /// Notes a read, and returns whether it repeats the one before.
  mutating func note(_ reader: NodeID, of record: SessionRecord, number: UInt32) -> Bool {
    let place: Int = Int(number) % Self.placesMax
    if place >= fingerprints.count {
      fingerprints += repeatElement(0, count: place + 1 - fingerprints.count)
    }
    let hash: UInt64 = (record.low ^ record.version) &* 0x9E37_79B9_7F4A_7C15
    // Two nodes never have the same one, and no node has 0.
    let fingerprint: UInt16 = UInt16(hash >> 56) << 8 | UInt16(reader.rawValue)
    return exchange(&fingerprints[place], with: fingerprint) == fingerprint
  }
}
