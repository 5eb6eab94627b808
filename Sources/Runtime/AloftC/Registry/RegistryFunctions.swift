import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
public import CAloft

// `aloft/registry.h` is the manual of all of these.

@c @implementation
public func aloft_registry_look_up(
  _ runtime: OpaquePointer!, _ key: aloft_key, _ target: UnsafeMutablePointer<aloft_target>!
) -> Int32 {
  returning {
    let runtime: Unmanaged<RuntimeHandle> = unsafe try RuntimeHandle.unretained(runtime)
    guard let target = unsafe target else { throw AloftError.null("target") }
    // That nobody has a name is a matter of course: no message is made.
    guard let found = unsafe try RuntimeHandle.find(key, in: runtime) else { return ALOFT_ENONAME }
    unsafe target.pointee = aloft_target(found)
    return ALOFT_OK
  }
}

/// Changes a key. If another target has it, `holder` is set to that.
private func change(
  _ runtime: OpaquePointer?, _ key: aloft_key, _ holder: UnsafeMutablePointer<aloft_target>?,
  _ body: (Names, DirectoryKey) throws -> Void
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let key = unsafe try runtime.names.read(key)
    do {
      try body(runtime.names, key)
    } catch {
      unsafe holder?.pointee = aloft_target((error as? AloftError)?.holderTarget)
      throw error
    }
  }
}

@c @implementation
public func aloft_registry_register(
  _ runtime: OpaquePointer!, _ key: aloft_key, _ target: aloft_target,
  _ holder: UnsafeMutablePointer<aloft_target>!
) -> Int32 {
  unsafe change(runtime, key, holder) { try $0.register($1, target.read()) }
}

@c @implementation
public func aloft_registry_unregister(
  _ runtime: OpaquePointer!, _ key: aloft_key, _ target: aloft_target,
  _ holder: UnsafeMutablePointer<aloft_target>!
) -> Int32 {
  unsafe change(runtime, key, holder) { try $0.unregister($1, target.read()) }
}

@c @implementation
public func aloft_registry_replace(
  _ runtime: OpaquePointer!, _ key: aloft_key, _ expected: aloft_target, _ target: aloft_target,
  _ holder: UnsafeMutablePointer<aloft_target>!
) -> Int32 {
  unsafe change(runtime, key, holder) {
    try $0.replace($1, expected.read(), with: target.read())
  }
}

@c @implementation
public func aloft_registry_take_over(
  _ runtime: OpaquePointer!, _ key: aloft_key, _ target: aloft_target,
  _ previous: UnsafeMutablePointer<aloft_target>!
) -> Int32 {
  unsafe change(runtime, key, nil) {
    let had = try $0.takeOver($1, target.read())
    unsafe previous?.pointee = aloft_target(had)
  }
}

@c @implementation
public func aloft_registry_count(_ runtime: OpaquePointer!, _ kind: UInt32) -> Int64 {
  unsafe RuntimeHandle.ask(runtime) { runtime in
    switch Int(kind) {
    case ALOFT_KEY_NAME: return runtime.names.nameCount
    case ALOFT_KEY_ID, ALOFT_KEY_WIDE: return runtime.names.idCount
    default: throw Names.unknownKind(kind)
    }
  }
}

@c @implementation
public func aloft_registry_for_each(
  _ runtime: OpaquePointer!, _ kind: UInt32,
  _ visit: (@convention(c) (aloft_key, aloft_target, UnsafeMutableRawPointer?) -> Int32)!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    guard let visit = unsafe visit else { throw AloftError.null("visit") }
    func goesOn(_ key: aloft_key, _ target: Target) -> Bool {
      unsafe visit(key, aloft_target(target), context) != 0
    }
    switch Int(kind) {
    case ALOFT_KEY_NAME:
      unsafe runtime.names.forEachName { name, target in
        unsafe goesOn(aloft_key_bytes(name.baseAddress, name.count), target)
      }
    case ALOFT_KEY_ID: runtime.names.forEachID { unsafe goesOn(aloft_key_id($0), $1) }
    case ALOFT_KEY_WIDE:
      runtime.names.forEachWideID { unsafe goesOn(aloft_key_wide($0.high, $0.low), $1) }
    default: throw Names.unknownKind(kind)
    }
  }
}

// MARK: Sending

@c @implementation
public func aloft_registry_send(
  _ runtime: OpaquePointer!, _ key: aloft_key, _ message: OpaquePointer!, _ priority: UInt32
) -> Int32 {
  returning {
    let runtime: Unmanaged<RuntimeHandle> = unsafe try RuntimeHandle.unretained(runtime)
    let (block, rank) = (unsafe try MessageBlock.of(message), try readPriority(priority))
    let target = unsafe try RuntimeHandle.find(key, in: runtime)
    if let target, target.isMailbox {
      return MessageRouter.send(block, to: MailboxID(rawValue: target.word), priority: rank).code
    }
    return unsafe runtime.takeUnretainedValue().names.send(block, toAny: target, priority: rank)
      .code
  }
}

@c @implementation
public func aloft_registry_send_bytes(
  _ runtime: OpaquePointer!, _ key: aloft_key, _ data: UnsafeRawPointer!, _ length: Int,
  _ priority: UInt32
) -> Int32 {
  returning {
    let runtime: Unmanaged<RuntimeHandle> = unsafe try RuntimeHandle.unretained(runtime)
    let (bytes, rank) = (unsafe try readBytes(data, length), try readPriority(priority))
    guard let target = unsafe try RuntimeHandle.find(key, in: runtime) else { return ALOFT_ENONAME }
    if target.isMailbox {
      return unsafe MailboxID(rawValue: target.word).send(copying: bytes, priority: rank).code
    }
    let names: Names = unsafe runtime.takeUnretainedValue().names
    return unsafe names.send(copying: bytes, to: target, priority: rank).code
  }
}
