import AloftAtomics
import AloftC
import AloftCluster
import AloftEngine
import AloftMembership
public import CAloft

// `aloft_node.h` is the manual of all of these.

@c @implementation
public func aloft_node_join(
  _ runtime: OpaquePointer!, _ options: UnsafePointer<aloft_node_options>!,
  _ callbacks: UnsafePointer<aloft_node_callbacks>!, _ context: UnsafeMutableRawPointer!,
  _ node: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    guard let node = unsafe node else { throw AloftError.null("node") }
    let options = unsafe try NodeOptionsGiven(options)
    let loop = try runtime.loop(at: options.loop)
    let handle = ClusterHandle(runtime, loop, unsafe try NodeCallbacks(callbacks, context))
    try loop.done { _ in try handle.begin(options) }
    unsafe node.pointee = unsafe handle.handOut()
  }
}

@c @implementation
public func aloft_node_leave(
  _ node: OpaquePointer!, _ timeout_ms: UInt32, _ done: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe sending(node, done, context) { handle, promise in
    handle.leave(within: timeout_ms == 0 ? 30_000 : UInt64(timeout_ms), promise)
  }
}

@c @implementation
public func aloft_node_stop(_ node: OpaquePointer!) -> Int32 {
  unsafe sending(node, nil, nil) { handle, _ in handle.stop() }
}

@c @implementation
public func aloft_node_destroy(_ node: OpaquePointer!) -> Int32 {
  if unsafe node == nil { return Int32(ALOFT_OK) }
  return unsafe ClusterHandle.with(node) { try $0.destroy() }
}

// MARK: Changes of the cluster

/// Has `body` run with the node on its loop; `done` is owed a call once that is certain to happen.
private func sending(
  _ node: OpaquePointer?, _ done: aloft_task?, _ context: UnsafeMutableRawPointer?,
  _ body: @escaping @Sendable (ClusterHandle, StatusPromise) -> Void
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    try unsafe StatusPromise(done, context).begin { promise in
      try handle.send { handle, node in
        guard node != nil else { return promise.complete(.stopped) }
        body(handle, promise)
      }
    }
  }
}

private func requesting(
  _ node: OpaquePointer?, _ name: UnsafePointer<CChar>?, _ done: aloft_task?,
  _ context: UnsafeMutableRawPointer?, _ request: (String) throws -> ClusterRequest
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let request: ClusterRequest = try request(unsafe try givenText(name, "name"))
    try handle.request { node, promise in
      node.request(request) {
        promise.complete(AloftError($0).map { .failure($0) } ?? .success(()))
      }
    } receive: { (result: Result<Void, AloftError>) in
      unsafe done?(completing { try result.get() }, context)
    }
  }
}

@c @implementation
public func aloft_node_set_draining(
  _ node: OpaquePointer!, _ name: UnsafePointer<CChar>!, _ is_draining: Int32,
  _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe requesting(node, name, done, context) { name in
    .setDraining(name: name, is_draining != 0)
  }
}

@c @implementation
public func aloft_node_set_weight(
  _ node: OpaquePointer!, _ name: UnsafePointer<CChar>!, _ weight: UInt32, _ done: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe requesting(node, name, done, context) { name in
    .setWeight(name: name, try readWeight(weight))
  }
}

@c @implementation
public func aloft_node_forget(
  _ node: OpaquePointer!, _ name: UnsafePointer<CChar>!, _ done: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe requesting(node, name, done, context) { name in .forget(name: name) }
}

@c @implementation
public func aloft_node_set_keys(
  _ node: OpaquePointer!, _ keys: UnsafePointer<aloft_node_key>!, _ count: UInt32
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let keys = unsafe try readKeys(keys, count)
    try handle.ask { try $0.setKeys(keys) }
  }
}

@c @implementation
public func aloft_node_set_certificate(
  _ node: OpaquePointer!, _ certificate: UnsafePointer<aloft_node_certificate>!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    guard let certificate = unsafe certificate else { throw AloftError.null("certificate") }
    let tls = unsafe try readCertificate(certificate)
    try handle.ask { try $0.setTLS(tls.inner) }
  }
}
