// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftC
import AloftCluster
import AloftEngine
import AloftSession
import CAloft

// `aloft_sessions.h` is its manual.

@c @implementation
public func aloft_node_sessions_as_owner(
  _ node: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ principal: UnsafePointer<CChar>!,
  _ timeout_ms: UInt32, _ sessions: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe SessionsHandle.create(at: sessions) {
    let handle: ClusterHandle = unsafe try ClusterHandle.of(node)
    guard handle.isHere else {
      throw AloftError.wrongThread(
        "this needs the node's loop: call it in on_started", isLogged: !handle.loop.hasEnded)
    }
    guard let endpoint: NodeEndpoint = handle.node else { throw AloftError.stopped }
    guard let session: SessionID = unsafe try handle.relay.lastKeys?.id(text: givenText(id, "id"))
    else {
      throw AloftError(ALOFT_ENOENT, "id isn't that of a session of this cluster")
    }
    let made = SessionsHandle(
      .node(handle, principal: unsafe try principalName(principal)), handle.loop,
      milliseconds: timeout_ms == 0 ? defaultPatience : timeout_ms)
    // The session may have had other owners since the start that the handler knows of.
    made.fence =
      try endpoint.sessionHandler?.fence(of: session)
      ?? handle.ask { OwnerFence(of: session, at: $0.sessions.owner) }
    return made
  }
}
