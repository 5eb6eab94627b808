extension SessionStore {
  /// Bytes of a key with its answer.
  private static let keyBytes = 24

  @inline(__always)
  private static func room(_ count: Int) -> Int {
    // 1, 2, 4, 8, ...
    let power = count <= 1 ? 1 : 1 &<< (Int.bitWidth &- (count &- 1).leadingZeroBitCount)
    return power &* keyBytes
  }

  @inline(__always)
  private func takeKeys(_ count: Int) -> UnsafeMutableRawPointer {
    keyRoomBytes &+= Self.room(count)
    return unsafe slabs.take(Self.room(count))
  }

  private func giveKeys(_ keys: UnsafeMutableRawPointer, _ count: Int) {
    keyRoomBytes &-= Self.room(count)
    unsafe slabs.give(keys, Self.room(count))
  }

  /// The answer to the operation that had this key; nil when the key isn't known.
  @inline(__always)
  func answer(_ number: UInt32, to key: UInt64) -> SessionOutcome? {
    guard let keys = unsafe records[number].keys else { return nil }
    for place in 0..<Int(records[number].keyCount) {
      let entry = unsafe keys + place &* Self.keyBytes
      if unsafe entry.load(as: UInt64.self) == key {
        // The version of an event's answer is above the session's, which the event didn't change.
        let version = unsafe entry.load(fromByteOffset: 8, as: UInt64.self)
        return unsafe SessionOutcome(
          .repeated, version: min(version, records[number].version),
          rawNumber: entry.load(fromByteOffset: 16, as: UInt64.self))
      }
    }
    return nil
  }

  /// Stores the answer, and forgets the oldest one if the maximum is reached.
  @inline(__always)
  func remember(_ number: UInt32, _ key: UInt64, version: UInt64, _ value: UInt64) {
    var count = Int(records[number].keyCount)
    guard records[number].keysMax > 0 else { return }
    if count == Int(records[number].keysMax), let keys = unsafe records[number].keys {
      unsafe keys.copyMemory(from: keys + Self.keyBytes, byteCount: (count - 1) * Self.keyBytes)
      count -= 1
    } else if count == 0 || Self.room(count) != Self.room(count &+ 1) {
      let fresh = unsafe takeKeys(count + 1)
      if let keys = unsafe records[number].keys {
        unsafe fresh.copyMemory(from: keys, byteCount: count * Self.keyBytes)
        unsafe giveKeys(keys, count)
      }
      unsafe records[number].keys = fresh
    }
    guard let keys = unsafe records[number].keys else { return }
    let entry = unsafe keys + count &* Self.keyBytes
    unsafe entry.storeBytes(of: key, as: UInt64.self)
    unsafe entry.storeBytes(of: version, toByteOffset: 8, as: UInt64.self)
    unsafe entry.storeBytes(of: value, toByteOffset: 16, as: UInt64.self)
    records[number].keyCount = UInt8(truncatingIfNeeded: count &+ 1)
  }

  /// Forgets the oldest keys, so that this number is left.
  func keepKeys(_ number: UInt32, _ most: Int) {
    let count = Int(records[number].keyCount)
    guard count > most, let keys = unsafe records[number].keys else { return }
    var fresh: UnsafeMutableRawPointer?
    if most > 0 {
      let kept = unsafe takeKeys(most)
      let last = unsafe keys + (count - most) * Self.keyBytes
      unsafe kept.copyMemory(from: last, byteCount: most * Self.keyBytes)
      unsafe fresh = kept
    }
    unsafe giveKeys(keys, count)
    unsafe records[number].keys = fresh
    records[number].keyCount = UInt8(truncatingIfNeeded: most)
  }

  /// The number of stored keys of writes that were done after a version.
  func keysNewer(_ number: UInt32, than version: UInt64) -> Int {
    guard let keys = unsafe records[number].keys else { return 0 }
    return (0..<Int(records[number].keyCount)).count { place in
      unsafe keys.load(fromByteOffset: place * Self.keyBytes + 8, as: UInt64.self) > version
    }
  }

  /// The size of the block that has its keys.
  func keyRoom(_ number: UInt32) -> Int { Self.room(Int(records[number].keyCount)) }

  func freeKeys(_ number: UInt32) {
    guard let keys = unsafe records[number].keys else { return }
    unsafe giveKeys(keys, Int(records[number].keyCount))
    unsafe records[number].keys = nil
    records[number].keyCount = 0
  }

  /// All stored keys, oldest first.
  package func keyBytes(_ number: UInt32) -> UnsafeRawBufferPointer {
    unsafe UnsafeRawBufferPointer(
      start: records[number].keys, count: Int(records[number].keyCount) * Self.keyBytes)
  }
}
