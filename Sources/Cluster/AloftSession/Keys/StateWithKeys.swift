internal import AloftMembership

/// A `put` or an `append` that also gives the session some callers' keys, which have no results. An
/// entity stores those keys this way that its record has no room for.
///
///     [ count 2 ] [ keys, 8 each ] [ bytes ]
extension SessionOperation {
  /// With keys it needs format version 7.
  package static func write(_ bytes: [UInt8], appends: Bool, keys: [UInt64]) -> SessionOperation {
    if keys.isEmpty { return appends ? .append(bytes) : .put(bytes) }
    let body: [UInt8] = ByteWriter.array(capacity: 2 + 8 * keys.count + bytes.count) { writer in
      writer.put(UInt16(keys.count))
      for key in keys { writer.put(key) }
      writer.put(raw: bytes)
    }
    return .encoded(appends ? .appendWithKeys : .putWithKeys, body)
  }
}

extension SessionStore {
  @inline(never)
  func writeWithKeys(_ view: OperationView, _ number: UInt32, _ version: UInt64) -> Evaluation {
    var reader = unsafe ByteReader(view.body)
    guard let count: UInt16 = try? reader.short(), reader.remaining >= 8 * Int(count) else {
      return unchanged(number, .malformed)
    }
    let keys: [UInt64] = (0..<count).compactMap { _ in try? reader.long() }
    let kept: Int = view.head.kind == .appendWithKeys ? Int(records[number].stateLength) : 0
    guard unsafe writeState(number, keeping: kept, reader.rest()) else { return tooLarge(number) }
    for key in keys {
      let entry = CallerKeys.Entry(
        key: key, version: version, number: 0, fingerprint: 0, seconds: view.seconds)
      callerKeys.add(entry, to: number, keeping: 0)
    }
    return changed(number, view, version)
  }

  /// Whether such a write has brought the key, and may have done so after that time.
  package func hasKey(_ key: UInt64, of id: SessionID, sinceMs: UInt64) -> Bool {
    switch callerKeys[number(of: id)]?.find(key) {
    case .entry(let entry): UInt64(entry.seconds) >= sinceMs / 1_000
    case .keyAlone: true
    case .nothing, nil: false
    }
  }
}
