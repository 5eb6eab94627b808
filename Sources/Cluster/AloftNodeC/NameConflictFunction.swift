// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftC
import AloftCluster
import AloftMembership
public import CAloft

// `aloft_node.h` is its manual.

@c @implementation
public func aloft_node_on_name_conflict(
  _ node: OpaquePointer!, _ told: aloft_name_conflict!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    guard unsafe told != nil else {
      return try handle.askEndpoint { $0.reportNameConflicts(to: nil) }
    }
    let app = unsafe try Callback<aloft_name_conflict>(told, context, "told")
    try handle.askEndpoint { node in
      node.reportNameConflicts { name, other in
        unsafe app.function(handle.pointer, name, name.count, UInt32(other.rawValue), app.context)
      }
    }
  }
}
