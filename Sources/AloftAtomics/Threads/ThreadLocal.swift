public import CAloftIntrinsics

/// Addresses of what the calling thread works with; 0 for none. Each message needs them, and a
/// thread-specific key would cost it a call into libc.
@usableFromInline
package enum ThreadLocal {
  /// The event loop that runs on this thread.
  @inlinable @inline(__always)
  package static var eventLoop: UInt {
    get { unsafe aloft__this_thread().unsafelyUnwrapped.pointee.event_loop }
    set { unsafe aloft__this_thread().unsafelyUnwrapped.pointee.event_loop = newValue }
  }

  /// The pool of messages that this thread owns.
  @inlinable @inline(__always)
  package static var messagePool: UInt {
    get { unsafe aloft__this_thread().unsafelyUnwrapped.pointee.message_pool }
    set { unsafe aloft__this_thread().unsafelyUnwrapped.pointee.message_pool = newValue }
  }
}
