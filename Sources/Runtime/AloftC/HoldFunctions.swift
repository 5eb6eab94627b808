// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftAtomics
import AloftEngine
import CAloft

// `aloft.h` is the manual of all of these.

@c @implementation
public func aloft_runtime_hold(_ runtime: OpaquePointer!) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { try $0.loops[0].holds.take() }
}

@c @implementation
public func aloft_runtime_release_hold(_ runtime: OpaquePointer!) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    guard runtime.loops[0].holds.release() else {
      throw AloftError(
        ALOFT_EINVAL, "the runtime has no hold: release one for each aloft_runtime_hold, once")
    }
  }
}
