// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftAtomics
import AloftEngine
public import CAloft

// `aloft/descriptor.h` is the manual of all of these.

@c @implementation
public func aloft_descriptor_watch_start(
  _ runtime: OpaquePointer!, _ descriptor: Int32, _ events: UInt32,
  _ ready: aloft_descriptor_ready!, _ context: UnsafeMutableRawPointer!,
  _ watch: UnsafeMutablePointer<aloft_descriptor_watch>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let watches: DescriptorWatches = try runtime.onLoop().descriptorWatches
    guard let ready = unsafe ready else { throw AloftError.null("ready") }
    let id: DescriptorWatches.ID = try watches.start(descriptor, for: readEvents(events)) {
      unsafe ready(aloft_descriptor_watch(id: $0.rawValue), UInt32($1.rawValue), context)
    }
    unsafe watch?.pointee = aloft_descriptor_watch(id: id.rawValue)
  }
}

@c @implementation
public func aloft_descriptor_watch_update(
  _ runtime: OpaquePointer!, _ watch: aloft_descriptor_watch, _ descriptor: Int32, _ events: UInt32
) -> Int32 {
  unsafe onLoop(of: watch, runtime) { try $0.update($1, to: descriptor, for: readEvents(events)) }
}

@c @implementation
public func aloft_descriptor_watch_cancel(
  _ runtime: OpaquePointer!, _ watch: aloft_descriptor_watch
) -> Int32 {
  unsafe onLoop(of: watch, runtime) { $0.cancel($1) }
}

private func readEvents(_ events: UInt32) throws(AloftError) -> DescriptorEvents {
  try AloftError.check(events, 0...3, "events")
  return DescriptorEvents(rawValue: UInt8(events))
}

/// Runs `body` on the watch's own loop; `body` returns false if the watch doesn't exist.
private func onLoop(
  of watch: aloft_descriptor_watch, _ runtime: OpaquePointer?,
  in function: StaticString = #function,
  _ body: (DescriptorWatches, DescriptorWatches.ID) throws -> Bool
) -> Int32 {
  unsafe RuntimeHandle.with(runtime, in: function) { runtime in
    let id = DescriptorWatches.ID(rawValue: watch.id)
    let loop: EventLoop = try runtime.onLoop()
    if try body(loop.descriptorWatches, id) { return }
    if watch.id != 0, runtime.loops.contains(where: { $0 !== loop && $0.number == id.loop }) {
      throw AloftError.otherLoop("watch")
    }
    throw AloftError(ALOFT_ENOENT, "the watch was cancelled, or never existed")
  }
}
