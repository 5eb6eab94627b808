import AloftEngine
import AloftUV
public import CAloft

extension RuntimeHandle {
  /// Listens for connections that begin with what `handler` makes.
  func listen(
    _ address: UnsafePointer<CChar>?, _ options: UnsafePointer<aloft_connection_options>?,
    _ listener: UnsafeMutablePointer<aloft_listener>?,
    _ handler: (ConnectionSettings) throws(AloftError) -> ConnectionHandler
  ) throws(AloftError) {
    let address = unsafe try parseAddress(address)
    let (settings, backlog, security) = unsafe try readConnectionOptions(options)
    let handler = try handler(settings)
    try handler.secure(by: security, at: .server)
    guard !isEnding else { throw AloftError.runtimeClosed }
    let begun = try listeners.listen(on: address, backlog: backlog, handler)
    unsafe listener?.pointee = aloft_listener(id: begun.handle)
  }

  fileprivate func address(of listener: aloft_listener) throws(AloftError) -> SocketAddress {
    guard let address = listeners.address(of: listener.id) else { throw .noListener }
    return address
  }
}

extension AloftError {
  fileprivate static let noListener = AloftError(
    ALOFT_ENOENT, "the listener is closed, or never was open")
}

@c @implementation
public func aloft_listen(
  _ runtime: OpaquePointer!, _ address: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_connection_options>!, _ callbacks: UnsafePointer<aloft_callbacks>!,
  _ context: UnsafeMutableRawPointer!, _ listener: UnsafeMutablePointer<aloft_listener>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    unsafe try runtime.listen(address, options, listener) { settings throws(AloftError) in
      unsafe try CallbackHandler(callbacks, context, settings, options)
    }
  }
}

@c @implementation
public func aloft_listener_close(_ runtime: OpaquePointer!, _ listener: aloft_listener) -> Int32 {
  unsafe RuntimeHandle.with(runtime) {
    guard try $0.listeners.close(listener.id) else { throw AloftError.noListener }
  }
}

@c @implementation
public func aloft_listener_port(_ runtime: OpaquePointer!, _ listener: aloft_listener) -> Int32 {
  unsafe RuntimeHandle.ask(runtime) { Int(try $0.address(of: listener).port ?? 0) }
}

@c @implementation
public func aloft_listener_address(
  _ runtime: OpaquePointer!, _ listener: aloft_listener, _ text: UnsafeMutablePointer<CChar>!,
  _ size: Int
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) {
    unsafe try copy($0.address(of: listener).description, to: text, size)
  }
}
