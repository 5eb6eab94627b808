import AloftAtomics
package import AloftEngine
import AloftQueue
public import CAloft

@c @implementation
public func aloft_connect(
  _ runtime: OpaquePointer!, _ address: UnsafePointer<CChar>!, _ local: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_connection_options>!, _ callbacks: UnsafePointer<aloft_callbacks>!,
  _ context: UnsafeMutableRawPointer!, _ connection: UnsafeMutablePointer<aloft_connection>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let loop = try runtime.onLoop()
    let remote = unsafe try parseAddress(address)
    let from = unsafe local == nil ? nil : try parseAddress(local)
    let (settings, _, security) = unsafe try readConnectionOptions(options)
    let handler = unsafe try CallbackHandler(callbacks, context, settings, options)
    try handler.secure(by: security, at: .client)
    let id =
      remote.isName
      ? try connect(to: remote, from: from, handler, on: loop)
      : try loop.connections.connect(to: remote, from: from, handler: handler).rawValue
    unsafe connection?.pointee = aloft_connection(id: id)
  }
}

/// To a host by its name. There is no connection, and so no ID, before an address has answered.
private func connect(
  to remote: SocketAddress, from local: SocketAddress?, _ handler: CallbackHandler,
  on loop: EventLoop
) throws(AloftError) -> UInt64 {
  if let problem = HostNames.problem(of: remote.host) {
    throw AloftError(ALOFT_EINVAL, "connect to \(remote): \(problem)")
  }
  let attempt = ConnectingHandler(to: remote, from: local, then: handler)
  let reply = Reply<ConnectionID>(ended: .failure(AloftError.runtimeClosed)) { result in
    // It holds the attempt, which nobody else does while the name is looked up.
    withExtendedLifetime(attempt) {
      if case .failure(let error) = result { handler.failed(error) }
    }
  }
  attempt.begin(on: loop, reply)
  return 0
}

// MARK: Writing

@c @implementation
public func aloft_write(
  _ connection: aloft_connection, _ data: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  returning {
    let bytes = unsafe try readBytes(data, length)
    return unsafe ConnectionWriter.write(ConnectionID(rawValue: connection.id), bytes).code
  }
}

@c @implementation
public func aloft_write_frame(
  _ connection: aloft_connection, _ data: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  returning {
    let bytes = unsafe try readBytes(data, length)
    return unsafe ConnectionWriter.writeFrame(ConnectionID(rawValue: connection.id), bytes).code
  }
}

@c @implementation
public func aloft_post(
  _ connection: aloft_connection, _ data: UnsafeRawPointer!, _ length: Int, _ done: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  returning {
    let block = unsafe MessageMemory.newMessage(copying: try readBytes(data, length))
    let promise = unsafe StatusPromise(done, context)
    var told: (@Sendable (WriteResult) -> Void)?
    if unsafe done != nil { told = { promise.complete($0.code) } }
    let result = PostedCall.send(
      .post(block), to: ConnectionID(rawValue: connection.id), done: told)
    if result != .accepted {
      MessageBlock.release(block)
      promise.withdraw()
    }
    return result.code
  }
}

extension WriteResult {
  @inline(__always)
  var code: Int {
    switch self {
    case .accepted: ALOFT_OK
    case .wouldBlock: ALOFT_EAGAIN
    case .closed: ALOFT_ECLOSED
    }
  }
}

// MARK: The rest

/// Runs `body` with the connection's loop, if this is its thread and the connection exists.
package func onLoop<Code: FixedWidthInteger>(
  of connection: aloft_connection, isQuery: Bool = false, in function: StaticString = #function,
  _ body: (EventLoop, ConnectionID) throws -> Int
) -> Code {
  returning(in: function) {
    let id = ConnectionID(rawValue: connection.id)
    switch LoopTable.whereabouts(of: id) {
    case .here(let loop): return loop.connections.exists(id) ? try body(loop, id) : ALOFT_ECLOSED
    case .elsewhere:
      throw AloftError.otherLoop("connection", isLogged: !isQuery && LoopTable.isOfRunningLoop(id))
    case .nowhere: return ALOFT_ECLOSED
    }
  }
}

/// Changes a connection from any thread. On its loop, the result also says whether the change was
/// possible; unless told otherwise, it is while the connection is open or connects.
private func change(
  _ connection: aloft_connection, _ control: ConnectionControl,
  if isPossible: (EventLoop, ConnectionID) -> Bool = { $0.connections.isOpenOrConnecting($1) }
) -> Int32 {
  let id = ConnectionID(rawValue: connection.id)
  if case .here(let loop) = LoopTable.whereabouts(of: id), !isPossible(loop, id) {
    return Int32(ALOFT_ECLOSED)
  }
  return Int32(control.send(to: id) ? ALOFT_OK : ALOFT_ECLOSED)
}

@c @implementation
public func aloft_finish_writing(_ connection: aloft_connection) -> Int32 {
  change(connection, .finishWriting, if: { $0.connections.isOpen($1) })
}

@c @implementation
public func aloft_close(_ connection: aloft_connection) -> Int32 { change(connection, .close) }

@c @implementation
public func aloft_reset(_ connection: aloft_connection) -> Int32 {
  // Also one that is closing: what it still has to send is given up.
  change(connection, .reset, if: { $0.connections.isAlive($1) })
}

@c @implementation
public func aloft_pause_reading(_ connection: aloft_connection) -> Int32 {
  change(connection, .pauseReading)
}

@c @implementation
public func aloft_resume_reading(_ connection: aloft_connection) -> Int32 {
  change(connection, .resumeReading)
}

@c @implementation
public func aloft_is_open(_ connection: aloft_connection) -> Int32 {
  let code: Int32 = onLoop(of: connection, isQuery: true) { $0.connections.isOpen($1) ? 1 : 0 }
  return code == ALOFT_ECLOSED ? 0 : code
}

@c @implementation
public func aloft_queued_bytes(_ connection: aloft_connection) -> Int64 {
  onLoop(of: connection, isQuery: true) { $0.writer.queuedBytes($1) }
}

@c @implementation
public func aloft_set_user_data(
  _ connection: aloft_connection, _ user_data: UnsafeMutableRawPointer!
) -> Int32 {
  let word = UInt(bitPattern: user_data)
  return onLoop(of: connection) { loop, id in
    loop.connections.setContext(id, word)
    return ALOFT_OK
  }
}

@c @implementation
public func aloft_user_data(_ connection: aloft_connection) -> UnsafeMutableRawPointer! {
  let word = LoopTable.context(ConnectionID(rawValue: connection.id))
  if word == nil { _ = AloftError.otherLoop("connection", isLogged: false).report() }
  return unsafe UnsafeMutableRawPointer(bitPattern: word ?? 0)
}

@c @implementation
public func aloft_peer_address(
  _ connection: aloft_connection, _ text: UnsafeMutablePointer<CChar>!, _ size: Int
) -> Int32 {
  unsafe address(of: connection, peer: true, text, size)
}

@c @implementation
public func aloft_local_address(
  _ connection: aloft_connection, _ text: UnsafeMutablePointer<CChar>!, _ size: Int
) -> Int32 {
  unsafe address(of: connection, peer: false, text, size)
}

private func address(
  of connection: aloft_connection, peer: Bool, _ text: UnsafeMutablePointer<CChar>?, _ size: Int
) -> Int32 {
  onLoop(of: connection, isQuery: true) { loop, id in
    guard let name = loop.connections.address(of: id, peer: peer) else { return ALOFT_ECLOSED }
    unsafe try copy(name.description, to: text, size)
    return ALOFT_OK
  }
}

@c @implementation
public func aloft_connection_loop(
  _ runtime: OpaquePointer!, _ connection: aloft_connection
) -> Int32 {
  unsafe RuntimeHandle.ask(runtime) {
    try $0.position(ofLoop: ConnectionID(rawValue: connection.id).loop, "connection")
  }
}
