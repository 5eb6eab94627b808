import AloftAtomics
import AloftEngine
import AloftRegistry
import CAloft

extension aloft_key {
  /// The bytes of a name; nil for a number, and for what is no key.
  @inline(__always)
  var validName: UnsafeRawBufferPointer? {
    guard unsafe kind == UInt32(ALOFT_KEY_NAME), let name: UnsafeRawPointer = unsafe name,
      unsafe 1...Int(ALOFT_NAME_BYTES_MAX) ~= Int(length)
    else { return nil }
    return unsafe UnsafeRawBufferPointer(start: name, count: Int(length))
  }

  /// Refuses what is no key. Returns the bytes of a name, which stay the caller's, or nil for a
  /// number.
  @inline(__always)
  func checked() throws(AloftError) -> UnsafeRawBufferPointer? {
    switch unsafe Int(kind) {
    case ALOFT_KEY_ID, ALOFT_KEY_WIDE: return nil
    case ALOFT_KEY_NAME:
      let length = unsafe Int(length)
      guard 1...Int(ALOFT_NAME_BYTES_MAX) ~= length else { throw Names.lengthError(length) }
      guard let name = unsafe name else { throw .null("key.name") }
      return unsafe UnsafeRawBufferPointer(start: name, count: length)
    default: throw unsafe Names.unknownKind(kind)
    }
  }
}

extension Names {
  /// A caller's key, which is good during the call alone.
  @inline(__always)
  func read(_ key: aloft_key) throws(AloftError) -> DirectoryKey {
    if let name = unsafe try key.checked() { return unsafe .name(hashed(name)) }
    return unsafe key.kind == UInt32(ALOFT_KEY_ID)
      ? .id(key.low) : .wideID(WideID(high: key.high, low: key.low))
  }

  /// The same for what can be a name alone.
  @inline(__always)
  func readName(_ key: aloft_key) throws(AloftError) -> NameKey {
    guard let name = unsafe try key.checked() else { throw unsafe Self.unknownKind(key.kind) }
    return unsafe hashed(name)
  }

  @inline(never)
  static func unknownKind(_ kind: UInt32) -> AloftError {
    AloftError(
      ALOFT_EINVAL, "the key's kind, \(kind), is unknown or not possible here (ALOFT_KEY_*)")
  }
}

extension RuntimeHandle {
  /// The target of a caller's key. For a name that nobody watches it counts no reference.
  @inline(__always)
  func find(_ key: aloft_key) throws(AloftError) -> Target? {
    if let name: UnsafeRawBufferPointer = unsafe try key.checked() {
      guard let word: UInt64 = unsafe looker.find(looker.key(name)) else { return nil }
      let target: Target = Target(word: word)
      if target.kind != .record { return target }
    }
    return unsafe try findSlowly(key)
  }

  @inline(never)
  private func findSlowly(_ key: aloft_key) throws(AloftError) -> Target? {
    names.find(unsafe try names.read(key))
  }
}

extension aloft_target {
  @inline(__always)
  init(_ target: Target?) {
    let kind =
      switch target?.kind {
      case .mailbox: ALOFT_TARGET_MAILBOX
      case .connection: ALOFT_TARGET_CONNECTION
      case .word, .record, nil: ALOFT_TARGET_NONE
      }
    let id = kind == ALOFT_TARGET_NONE ? 0 : target?.rawValue ?? 0
    self.init(id: id, kind: UInt32(kind), zero: 0)
  }

  /// - Throws: for a kind that is none.
  func read() throws(AloftError) -> Target {
    switch Int(kind) {
    // A target's word tells a mailbox by the low bit of its ID, which is set in all that were
    // given out.
    case ALOFT_TARGET_MAILBOX where id & 1 != 0: return .mailbox(id)
    case ALOFT_TARGET_CONNECTION where id >> 56 == 0: return .connection(id)
    case ALOFT_TARGET_MAILBOX, ALOFT_TARGET_CONNECTION:
      throw AloftError(ALOFT_ECLOSED, "the target doesn't exist")
    default:
      throw AloftError(
        ALOFT_EINVAL, "the target's kind must be 1 or 2 (ALOFT_TARGET_*), not \(kind)")
    }
  }
}

extension RouteResult {
  @inline(__always)
  var code: Int {
    switch self {
    case .accepted: ALOFT_OK
    case .full: ALOFT_EFULL
    case .busy: ALOFT_EAGAIN
    case .closed: ALOFT_ECLOSED
    case .unknown: ALOFT_ENONAME
    }
  }
}
