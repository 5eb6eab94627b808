public import CAloftSystem

/// Addresses of what the calling thread works with; 0 for none. Each message needs them, and a
/// thread-specific key would cost it a call into libc.
@usableFromInline
package enum ThreadLocal {
  /// The event loop that runs on this thread.
  @inlinable @inline(__always)
  package static var eventLoop: UInt {
    get { aloft__event_loop() }
    set { aloft__set_event_loop(newValue) }
  }

  /// The event loop that has lent this thread to a default actor.
  @inlinable @inline(__always)
  package static var lendingLoop: UInt {
    get { aloft__lending_loop() }
    set { aloft__set_lending_loop(newValue) }
  }

  /// libc's record of the thread, which lies at the top of its stack.
  @inlinable @inline(__always)
  package static var address: UInt { aloft__thread_pointer() }

  /// The pool of messages that this thread owns.
  @inlinable @inline(__always)
  package static var messagePool: UInt {
    get { aloft__message_pool() }
    set { aloft__set_message_pool(newValue) }
  }

  /// This thread's seats (``LaneSeatCore``), by the number of the loop.
  @inlinable @inline(__always)
  package static var laneSeats: UInt {
    get { aloft__lane_seats() }
    set { aloft__set_lane_seats(newValue) }
  }
}
