// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftAtomics
import AloftEngine
import AloftSystem
public import CAloft

// `aloft.h` is the manual of this.

@c @implementation
public func aloft_runtime_on_uncaught_error(
  _ runtime: OpaquePointer!, _ function: aloft_uncaught_error!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let hook: Callback<aloft_uncaught_error> = unsafe try Callback(function, context, "function")
    runtime.loops[0].uncaught?.hook.value = { failure in
      let dropped: Int = (failure.error as? DroppedMessages)?.count ?? 0
      unsafe hook.function(failure.description, UInt64(dropped), hook.context)
    }
  }
}
