import AloftC
import AloftClientCore
import AloftCluster
import AloftEngine
import AloftMembership
import AloftSession
public import CAloft

// `aloft_sessions.h` is the manual of all of these.

let defaultPatience: UInt32 = 10_000

@c @implementation
public func aloft_node_sessions(
  _ node: OpaquePointer!, _ principal: UnsafePointer<CChar>!, _ timeout_ms: UInt32,
  _ sessions: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe openSessions(node, on: nil, principal, timeout_ms, sessions)
}

@c @implementation
public func aloft_node_sessions_on(
  _ node: OpaquePointer!, _ loop: UInt32, _ principal: UnsafePointer<CChar>!, _ timeout_ms: UInt32,
  _ sessions: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe openSessions(node, on: loop, principal, timeout_ms, sessions)
}

/// Empty for NULL.
func principalName(_ principal: UnsafePointer<CChar>?) throws(AloftError) -> [UInt8] {
  guard let name: String = unsafe try text(principal, "principal") else { return [] }
  guard (1...255).contains(name.utf8.count) else {
    throw AloftError(ALOFT_EINVAL, "a principal's name must have 1 to 255 bytes")
  }
  return Array(name.utf8)
}

/// Without an index, on the node's own loop.
private func openSessions(
  _ node: OpaquePointer?, on index: UInt32?, _ principal: UnsafePointer<CChar>?,
  _ timeout_ms: UInt32, _ sessions: UnsafeMutablePointer<OpaquePointer?>?
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let loop: EventLoop = try index.map { try handle.runtime.loop(at: $0) } ?? handle.loop
    guard let sessions = unsafe sessions else { throw AloftError.null("sessions") }
    let way = SessionsHandle(
      .node(handle, principal: unsafe try principalName(principal)), loop,
      milliseconds: timeout_ms == 0 ? defaultPatience : timeout_ms)
    unsafe sessions.pointee = unsafe way.handOut()
  }
}

@c @implementation
public func aloft_client_connect(
  _ runtime: OpaquePointer!, _ options: UnsafePointer<aloft_client_options>!,
  _ sessions: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    guard let sessions = unsafe sessions else { throw AloftError.null("sessions") }
    let given = unsafe try ClientOptionsGiven(options)
    let loop = try runtime.loop(at: given.loop)
    guard !runtime.isEnding else { throw AloftError.runtimeClosed }
    let core = try SessionClientCore(given.options, on: loop)
    let told = unsafe given.told
    try loop.done { _ in
      core.onState = { unsafe told?.report($0) }
      core.start()
    }
    let way = SessionsHandle(.client(ClientAccess(core)), loop, milliseconds: given.milliseconds)
    unsafe sessions.pointee = unsafe way.handOut()
  }
}

@c @implementation
public func aloft_client_acting_as(
  _ client: OpaquePointer!, _ principal: UnsafePointer<CChar>!,
  _ sessions: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe SessionsHandle.with(client) { handle in
    guard let sessions = unsafe sessions else { throw AloftError.null("sessions") }
    guard unsafe principal != nil else { throw AloftError.null("principal") }
    guard case .client(let origin) = handle.way else {
      throw AloftError(ALOFT_EINVAL, "that is no client: a node's program uses aloft_node_sessions")
    }
    let name = String(decoding: unsafe try principalName(principal), as: UTF8.self)
    let way = SessionsHandle(
      .client(ClientAccess(origin.core, as: name)), handle.loop, milliseconds: handle.milliseconds)
    unsafe sessions.pointee = unsafe way.handOut()
  }
}

/// A client's options, read and checked.
@safe
private struct ClientOptionsGiven {
  var options: ClientOptions
  var loop: UInt32
  var milliseconds: UInt32
  var told: StateCallback?

  private static let addressesMax = 1_024

  init(_ source: UnsafePointer<aloft_client_options>?) throws(AloftError) {
    guard let source = unsafe source else { throw .null("options") }
    let given = unsafe try read(source, or: aloft_client_options())
    guard let text = unsafe try text(given.token, "token"), let token = ClientToken(text: text)
    else {
      throw AloftError(
        ALOFT_EINVAL,
        "token isn't a client's token: make one with aloft_client_token")
    }
    let count = unsafe given.addresses_count
    guard (1...Self.addressesMax).contains(Int(count)), let list = unsafe given.addresses else {
      throw AloftError(
        ALOFT_EINVAL,
        "addresses_count must be between 1 and \(Self.addressesMax), with addresses set, not "
          + "\(count)")
    }
    var addresses: [SocketAddress] = []
    for place in 0..<Int(count) {
      addresses.append(unsafe try parseAddress(list[place], "an address"))
    }
    options = ClientOptions(addresses: addresses, token: token)
    if let authorities = unsafe try AloftC.text(given.authorities, "authorities") {
      options.authorities = Array(authorities.utf8)
    }
    let flags = unsafe given.flags
    guard flags & ~UInt32(ALOFT_PLAINTEXT_OFF_LOOPBACK) == 0 else {
      throw AloftError(
        ALOFT_EINVAL, "flags must be 0 or ALOFT_PLAINTEXT_OFF_LOOPBACK, not \(flags)")
    }
    options.plaintextOffLoopback = flags != 0
    if unsafe given.silence_ms != 0 { options.silenceMs = unsafe given.silence_ms }
    loop = unsafe given.loop
    milliseconds = unsafe given.timeout_ms == 0 ? defaultPatience : given.timeout_ms
    if unsafe given.on_state != nil {
      unsafe told = try StateCallback(given.on_state, given.context, "on_state")
    }
  }
}

/// The application's word for a client's state.
private typealias StateCallback = Callback<
  @convention(c) (UnsafePointer<aloft_client_state>?, UnsafeMutableRawPointer?) -> Void
>

extension StateCallback {
  fileprivate func report(_ state: ClientState) {
    var told = unsafe aloft_client_state()
    unsafe told.struct_size = MemoryLayout<aloft_client_state>.size
    switch state {
    case .connecting, .closed: return
    case .connected(_, let node):
      unsafe told.kind = UInt32(ALOFT_CLIENT_CONNECTED)
      unsafe told.node = UInt32(node)
    case .resuming: unsafe told.kind = UInt32(ALOFT_CLIENT_RESUMING)
    case .failed(let reason):
      unsafe told.kind = UInt32(ALOFT_CLIENT_FAILED)
      return unsafe reason.sentence.withCString { text in
        unsafe told.reason = unsafe text
        unsafe function(&told, context)
      }
    }
    unsafe function(&told, context)
  }
}

@c @implementation
public func aloft_sessions_destroy(_ sessions: OpaquePointer!) -> Int32 {
  if unsafe sessions == nil { return Int32(ALOFT_OK) }
  return unsafe SessionsHandle.with(sessions) { try $0.destroy() }
}

@c @implementation
public func aloft_client_token(
  _ key: UnsafePointer<aloft_node_key>!, _ principal: UnsafePointer<CChar>!, _ valid_s: UInt64,
  _ text: UnsafeMutablePointer<CChar>!, _ size: Int
) -> Int32 {
  unsafe makeToken(key, principal, isPrefix: false, valid_s, text, size)
}

@c @implementation
public func aloft_client_prefix_token(
  _ key: UnsafePointer<aloft_node_key>!, _ prefix: UnsafePointer<CChar>!, _ valid_s: UInt64,
  _ text: UnsafeMutablePointer<CChar>!, _ size: Int
) -> Int32 {
  unsafe makeToken(key, prefix, isPrefix: true, valid_s, text, size)
}

private func makeToken(
  _ key: UnsafePointer<aloft_node_key>!, _ principal: UnsafePointer<CChar>?, isPrefix: Bool,
  _ valid_s: UInt64, _ text: UnsafeMutablePointer<CChar>!, _ size: Int
) -> Int32 {
  completing {
    guard unsafe key != nil else { throw AloftError.null("key") }
    let keys = unsafe try readKeys(key, 1)
    let name = unsafe try AloftC.text(principal, isPrefix ? "prefix" : "principal") ?? ""
    let expiry = valid_s == 0 ? 0 : ClientToken.expiry(after: valid_s)
    let token = ClientToken(principal: name, isPrefix: isPrefix, expiry: expiry, key: keys[0])
    guard let token else {
      throw AloftError(
        ALOFT_EINVAL, ClientToken.problem(of: name, isPrefix: isPrefix) ?? "the key is too short")
    }
    unsafe try copy(token.description, to: text, size)
  }
}

@c @implementation
public func aloft_node_session_address(
  _ node: OpaquePointer!, _ text: UnsafeMutablePointer<CChar>!, _ size: Int
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let address = try handle.ask { _ in handle.sessionAddress }
    unsafe try copy(address, to: text, size)
  }
}

// MARK: Serving

extension Callbacks<aloft_session_handler> {
  fileprivate func report(_ handling: SessionHandling, of id: String, _ node: OpaquePointer) {
    let done = SessionOutcome(.done)
    switch handling {
    case .started(_, let contents, let isNew):
      contents.withView { view in
        unsafe withResult(id, done, view) {
          unsafe functions.on_started?(node, $0, isNew ? 1 : 0, context)
        }
      }
    case .changed(_, let contents):
      contents.withView { view in
        unsafe withResult(id, done, view) { unsafe functions.on_changed?(node, $0, context) }
      }
    case .published(let number):
      unsafe withResult(id, SessionOutcome(.done, result: .event(number)), nil) {
        unsafe functions.on_published?(node, $0, context)
      }
    case .ended(let isExpired):
      unsafe withResult(id, done, nil) {
        unsafe functions.on_ended?(node, $0, isExpired ? 1 : 0, context)
      }
    case .stopped:
      unsafe withResult(id, done, nil) { unsafe functions.on_stopped?(node, $0, context) }
    }
  }
}

@c @implementation
public func aloft_node_serve_sessions(
  _ node: OpaquePointer!, _ handler: UnsafePointer<aloft_session_handler>!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    guard let handler = unsafe handler else {
      return try handle.askEndpoint { $0.serveSessions(of: handle.relay, by: nil) }
    }
    let app = unsafe try Callbacks(handler, aloft_session_handler(), context)
    try handle.askEndpoint { endpoint in
      endpoint.serveSessions(of: handle.relay) { id, _, handling in
        unsafe app.report(handling, of: handle.relay.lastKeys?.text(id) ?? "", handle.pointer)
      }
    }
  }
}
