// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftAtomics
import AloftEngine
public import CAloft

// `aloft.h` is the manual of all of these.

@c @implementation
public func aloft_post_close(_ connection: aloft_connection) -> Int32 {
  post(.close, to: connection)
}

@c @implementation
public func aloft_post_reset(_ connection: aloft_connection) -> Int32 {
  post(.reset, to: connection)
}

private func post(_ control: ConnectionControl, to connection: aloft_connection) -> Int32 {
  returning {
    try RuntimeHandle.checkProcess()
    return control.send(to: ConnectionID(rawValue: connection.id)) ? ALOFT_OK : ALOFT_ECLOSED
  }
}

@c @implementation
public func aloft_is_reading_paused(_ connection: aloft_connection) -> Int32 {
  onLoop(of: connection, isQuery: true) { $0.reader.isPaused($1) ? 1 : 0 }
}

@c @implementation
public func aloft_is_held_up(_ connection: aloft_connection) -> Int32 {
  onLoop(of: connection, isQuery: true) { $0.timeouts.isHeldUp($1) ? 1 : 0 }
}

@c @implementation
public func aloft_connection_timer_start(
  _ connection: aloft_connection, _ delay_ms: UInt64, _ period_ms: UInt32,
  _ fired: aloft_connection_timer_fired!, _ context: UnsafeMutableRawPointer!,
  _ timer: UnsafeMutablePointer<aloft_timer>!
) -> Int32 {
  onLoop(of: connection) { loop, id in
    guard let fired = unsafe fired else { throw AloftError.null("fired") }
    let started: TimerID? = try loop.connectionTimers.start(
      for: id, afterMilliseconds: delay_ms, period: period_ms
    ) { unsafe fired(connection, context) }
    guard let started else { return ALOFT_ECLOSED }
    unsafe timer?.pointee = aloft_timer(id: started.rawValue)
    return ALOFT_OK
  }
}
