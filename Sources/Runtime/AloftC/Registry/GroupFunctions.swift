import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
public import CAloft

// `aloft/registry.h` is the manual of all of these.

/// Runs the body of a function of a group with the group's name.
private func withGroup<Code: FixedWidthInteger>(
  _ runtime: OpaquePointer?, _ group: aloft_key, _ body: (Names, NameKey) throws -> Int
) -> Code {
  unsafe RuntimeHandle.ask(runtime) { try body($0.names, unsafe $0.names.readName(group)) }
}

@c @implementation
public func aloft_group_join(
  _ runtime: OpaquePointer!, _ group: aloft_key, _ member: aloft_target
) -> Int32 {
  unsafe withGroup(runtime, group) {
    try $0.join($1, member.read())
    return ALOFT_OK
  }
}

@c @implementation
public func aloft_group_leave(
  _ runtime: OpaquePointer!, _ group: aloft_key, _ member: aloft_target
) -> Int32 {
  unsafe withGroup(runtime, group) {
    try $0.leave($1, member.read())
    return ALOFT_OK
  }
}

@c @implementation
public func aloft_group_count(_ runtime: OpaquePointer!, _ group: aloft_key) -> Int64 {
  unsafe withGroup(runtime, group) { $0.memberCount($1) }
}

@c @implementation
public func aloft_group_members(
  _ runtime: OpaquePointer!, _ group: aloft_key, _ members: UnsafeMutablePointer<aloft_target>!,
  _ capacity: Int
) -> Int64 {
  unsafe withGroup(runtime, group) { names, group in
    let all = names.members(group)
    guard unsafe members != nil || capacity == 0 else { throw AloftError.null("members") }
    let room = Int(min(UInt(bitPattern: capacity), UInt(all.count)))
    for place in 0..<room { unsafe members[place] = aloft_target(all[place]) }
    return all.count
  }
}

@c @implementation
public func aloft_group_send(
  _ runtime: OpaquePointer!, _ group: aloft_key, _ pick: UInt32, _ message: OpaquePointer!,
  _ priority: UInt32
) -> Int32 {
  unsafe withGroup(runtime, group) { names, group in
    let (block, rank) = (unsafe try MessageBlock.of(message), try readPriority(priority))
    let policy: GroupPolicy
    switch Int(pick) {
    case ALOFT_PICK_ROUND_ROBIN: policy = .roundRobin
    case ALOFT_PICK_LEAST_QUEUED: policy = .leastQueued
    default:
      throw AloftError(ALOFT_EINVAL, "pick must be 0 or 1 (ALOFT_PICK_*), not \(pick)")
    }
    return names.send(block, toOneOf: group, policy, priority: rank).code
  }
}

@c @implementation
public func aloft_group_broadcast(
  _ runtime: OpaquePointer!, _ group: aloft_key, _ message: OpaquePointer!, _ priority: UInt32,
  _ accepted: UnsafeMutablePointer<UInt64>!
) -> Int64 {
  unsafe withGroup(runtime, group) { names, group in
    let (block, rank) = (unsafe try MessageBlock.of(message), try readPriority(priority))
    MessageBlock.retain(block)
    let counts = names.broadcast(Message(adopting: block), to: group, priority: rank)
    unsafe accepted?.pointee = UInt64(counts.accepted)
    return counts.members
  }
}

@c @implementation
public func aloft_group_broadcast_tell(
  _ runtime: OpaquePointer!, _ group: aloft_key, _ message: OpaquePointer!, _ priority: UInt32,
  _ done: aloft_broadcast_done!, _ context: UnsafeMutableRawPointer!
) -> Int64 {
  unsafe withGroup(runtime, group) { names, group in
    let (block, rank) = (unsafe try MessageBlock.of(message), try readPriority(priority))
    let call = unsafe try Callback(done, context, "done")
    MessageBlock.retain(block)
    return names.broadcast(Message(adopting: block), to: group, priority: rank) {
      unsafe call.function(UInt64($0), UInt64($1), call.context)
    }.members
  }
}

// MARK: Watches

/// Begins a watch on a loop and hands it out.
private func watch(
  _ runtime: OpaquePointer?, _ loop: UInt32, _ changed: aloft_changed?,
  _ context: UnsafeMutableRawPointer?, _ watch: UnsafeMutablePointer<OpaquePointer?>?,
  _ begin: (Names, EventLoop, @escaping @Sendable (NameChange) -> Void) throws -> KeyWatch
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let target = try runtime.loop(at: loop)
    let call = unsafe try Callback(changed, context, "changed")
    guard let watch = unsafe watch else { throw AloftError.null("watch") }
    unsafe watch.pointee = try begin(runtime.names, target) {
      unsafe call.function(aloft_target($0.gone), aloft_target($0.came), call.context)
    }.handOut()
  }
}

@c @implementation
public func aloft_registry_watch(
  _ runtime: OpaquePointer!, _ key: aloft_key, _ loop: UInt32, _ changed: aloft_changed!,
  _ context: UnsafeMutableRawPointer!, _ watch: UnsafeMutablePointer<OpaquePointer?>!,
  _ initial: UnsafeMutablePointer<aloft_target>!
) -> Int32 {
  unsafe AloftC.watch(runtime, loop, changed, context, watch) { names, loop, told in
    let begun = names.watch(unsafe try names.read(key), on: loop, told)
    unsafe initial?.pointee = aloft_target(begun.initial.first)
    return begun
  }
}

@c @implementation
public func aloft_group_watch(
  _ runtime: OpaquePointer!, _ group: aloft_key, _ loop: UInt32, _ changed: aloft_changed!,
  _ context: UnsafeMutableRawPointer!, _ watch: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe AloftC.watch(runtime, loop, changed, context, watch) { names, loop, told in
    names.watch(group: unsafe try names.readName(group), on: loop, told)
  }
}

/// What an `aloft_watch` points to.
extension KeyWatch: OpaqueObject {
  package static var parameter: StaticString { "watch" }
}

@c @implementation
public func aloft_watch_cancel(
  _ watch: OpaquePointer!, _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let watch = unsafe try KeyWatch.takeBack(watch)
    watch.cancel()
    guard unsafe done != nil else { return }
    let promise = unsafe StatusPromise(done, context)
    watch.loop.executeUnrefused { promise.complete(nil) }
  }
}
