import AloftEngine
import CAloft

/// Tells C callbacks what happens. Each call is one load, one test and one indirect call: it
/// allocates nothing and counts no reference.
@safe
final class CallbackHandler: ConnectionHandler, @unchecked Sendable {
  // @unchecked: immutable.
  private let app: Callbacks<aloft_callbacks>

  init(
    _ source: UnsafePointer<aloft_callbacks>?, _ context: UnsafeMutableRawPointer?,
    _ settings: ConnectionSettings, _ options: UnsafePointer<aloft_connection_options>?
  ) throws(AloftError) {
    app = unsafe try Callbacks(source, aloft_callbacks(), context)
    var settings: ConnectionSettings = settings
    if unsafe app.functions.frame_length != nil {
      let given: UInt32 = unsafe try read(options, or: aloft_connection_options()).frame_bytes_max
      try settings.useCustomFraming(max: given.or(1 << 20), named: "frame_length")
    }
    super.init(settings: settings)
  }

  override var hasWritable: Bool { unsafe app.functions.on_writable != nil }

  override func opened(_ id: ConnectionID) {
    unsafe app.functions.on_open?(handle(id), app.context)
  }

  override func received(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
    unsafe app.functions.on_data?(handle(id), bytes.baseAddress, bytes.count, app.context)
  }

  override func frameLength(_ id: ConnectionID, _ input: UnsafeRawBufferPointer) -> Int {
    unsafe Int(
      app.functions.frame_length?(handle(id), input.baseAddress, input.count, app.context) ?? -1)
  }

  override func ended(_ id: ConnectionID) {
    if let callback = unsafe app.functions.on_end {
      return unsafe callback(handle(id), app.context)
    }
    EventLoop.owner(of: id)?.connections.close(id)
  }

  override func writable(_ id: ConnectionID) {
    unsafe app.functions.on_writable?(handle(id), app.context)
  }

  override func draining(_ id: ConnectionID) {
    if let callback = unsafe app.functions.on_drain {
      return unsafe callback(handle(id), app.context)
    }
    EventLoop.owner(of: id)?.shutdown.awaitAnswers(id)
  }

  override func closed(_ id: ConnectionID, _ reason: CloseReason) {
    let codes = reason.codes
    if codes.error != 0, let problem = EventLoop.owner(of: id)?.records.channel(of: id)?.problem {
      LastError.set(problem)
    } else if codes.error == ALOFT_ENOBUFS || codes.error == ALOFT_EOVERFLOW
      || codes.error == ALOFT_EBADMSG
    {
      _ = reason.error(settings, nil)?.report()
    }
    unsafe app.functions.on_close?(
      handle(id), Int32(codes.reason), Int32(codes.error), app.context)
  }

  /// An attempt to connect to a host by its name has failed, and so there is no connection.
  func failed(_ error: any Error) {
    let error = AloftError(error)
    var codes = (reason: ALOFT_CLOSED_BY_SYSTEM, error: error.report())
    switch codes.error {
    case ALOFT_ESHUTDOWN: codes = (ALOFT_CLOSED_BY_SHUTDOWN, 0)
    case ALOFT_ETIMEDOUT: codes.reason = ALOFT_CLOSED_CONNECT_TIMEOUT
    case ALOFT_EINVAL: codes.error = ALOFT_EHOSTUNREACH
    default: break
    }
    unsafe app.functions.on_close?(
      aloft_connection(id: 0), Int32(codes.reason), Int32(codes.error), app.context)
  }

  override func refused(_ errno: Int32) {
    guard let callback = unsafe app.functions.on_refused else { return super.refused(errno) }
    // ENOSPC is the engine's word for its own limit.
    unsafe callback(errno == 28 ? Int32(ALOFT_ELIMIT) : -errno, app.context)
  }

  @inline(__always)
  private func handle(_ id: ConnectionID) -> aloft_connection { aloft_connection(id: id.rawValue) }
}

extension CloseReason {
  /// The reason and the code that `on_close` is given.
  fileprivate var codes: (reason: Int, error: Int) {
    switch self {
    case .local: (ALOFT_CLOSED_BY_US, 0)
    case .peer: (ALOFT_CLOSED_BY_PEER, 0)
    case .system(let errno): (ALOFT_CLOSED_BY_SYSTEM, -Int(errno))
    case .idleTimeout: (ALOFT_CLOSED_IDLE, ALOFT_ETIMEDOUT)
    case .connectTimeout: (ALOFT_CLOSED_CONNECT_TIMEOUT, ALOFT_ETIMEDOUT)
    case .writeStalled: (ALOFT_CLOSED_STALLED, ALOFT_ETIMEDOUT)
    case .frameTooLarge: (ALOFT_CLOSED_FRAME_TOO_LARGE, ALOFT_EMSGSIZE)
    case .shutdown: (ALOFT_CLOSED_BY_SHUTDOWN, 0)
    }
  }
}
