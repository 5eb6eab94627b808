import AloftAtomics
import AloftEngine
import AloftSystem
public import CAloft

// `aloft/snapshot.h` is the manual of all of these.

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_snapshot_take(
  _ runtime: OpaquePointer!, _ timeout: UInt32,
  _ snapshot: UnsafeMutablePointer<UnsafeMutablePointer<aloft_snapshot>?>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    guard let snapshot = unsafe snapshot else { throw AloftError.null("snapshot") }
    try EventLoop.checkMayBlock(": use aloft_snapshot_request")
    let taken = Future<RuntimeSnapshot>()
    SnapshotRequest.begin(runtime.names, withinMs: limitMs(timeout)) { taken.set($0) }
    unsafe snapshot.pointee = SnapshotMemory().handOut(taken.wait())
  }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_snapshot_request(
  _ runtime: OpaquePointer!, _ timeout: UInt32, _ taken: aloft_snapshot_taken!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let callback = unsafe try Callback<aloft_snapshot_taken>(taken, context, "taken")
    SnapshotRequest.beginHere(runtime.names, withinMs: limitMs(timeout)) {
      unsafe callback.function(SnapshotMemory().handOut($0), callback.context)
    }
  }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_snapshot_free(_ snapshot: UnsafeMutablePointer<aloft_snapshot>!) {
  guard let owner = unsafe snapshot?.pointee.owner else { return }
  unsafe Unmanaged<SnapshotMemory>.fromOpaque(owner).release()
}

private func limitMs(_ timeout: UInt32) -> UInt32 {
  timeout == 0 ? SnapshotRequest.defaultLimitMs : timeout
}
