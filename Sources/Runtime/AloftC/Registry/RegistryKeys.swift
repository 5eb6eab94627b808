import AloftAtomics
import AloftEngine
import AloftRegistry
import CAloft

extension aloft_key {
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
  /// The target of a caller's key. For a name that nobody watches it counts no reference, for which
  /// all threads would share one cache line.
  @inline(__always)
  static func find(_ key: aloft_key, in runtime: Unmanaged<RuntimeHandle>) throws(AloftError)
    -> Target?
  {
    guard let bytes: UnsafeRawBufferPointer = unsafe try key.checked() else {
      return unsafe try findNumber(key, in: runtime)
    }
    let looker: NameLooker = unsafe runtime._withUnsafeGuaranteedRef { $0.looker }
    let name: NameKey = unsafe looker.key(bytes)
    guard let word: UInt64 = looker.find(name) else { return nil }
    let target = Target(word: word)
    if target.isMailbox || target.kind != .record { return target }
    return unsafe runtime.takeUnretainedValue().names.findWatched(.name(name))
  }

  @inline(never)
  private static func findNumber(_ key: aloft_key, in runtime: Unmanaged<RuntimeHandle>)
    throws(AloftError) -> Target?
  {
    let names: Names = unsafe runtime._withUnsafeGuaranteedRef { $0.names }
    return names.find(unsafe try names.read(key))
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
