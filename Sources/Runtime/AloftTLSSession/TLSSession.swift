package import AloftEngine
internal import COpenSSL

/// One encrypted connection, by OpenSSL, for clients, servers and links between nodes. What differs
/// between these is in the context, which its user sets up.
@safe
package final class TLSSession: SecureChannel {
  /// Records under one key of TLS 1.3. AES-GCM is good for 2^24.5 (RFC 8446, 5.5).
  package static let recordsMax = 1 << 24
  /// Plain-text bytes of a record, at most.
  private static let recordBytes = 16 << 10

  private let ssl: OpaquePointer
  private let port: UnsafeMutablePointer<TLSPort>
  /// What the callbacks of the context refer to: it has to live as long.
  package let owner: AnyObject
  package let peer: TLSPeer
  package private(set) var problem: String?
  private var isFinished = false
  private let recordsPerKey: Int
  private var recordsLeft: Int

  /// Nil without memory.
  /// - Parameters:
  ///   - context: an `SSL_CTX`.
  ///   - isServer: whether the peer begins the handshake.
  ///   - output: gets what is for the peer. It has to outlive the session.
  package init?(
    _ context: OpaquePointer, of owner: AnyObject, with peer: TLSPeer, isServer: Bool,
    recordsPerKey: Int = TLSSession.recordsMax, _ output: SecureOutput
  ) {
    unsafe port = .allocate(capacity: 1)
    unsafe port.initialize(to: TLSPort(output: .passUnretained(output)))
    guard let ssl = unsafe SSL_new(context) else {
      unsafe port.deallocate()
      return nil
    }
    guard let bio = unsafe TLSPort.makeBIO(port) else {
      unsafe SSL_free(ssl)
      unsafe port.deallocate()
      return nil
    }
    unsafe SSL_set_bio(ssl, bio, bio)
    if isServer { unsafe SSL_set_accept_state(ssl) } else { unsafe SSL_set_connect_state(ssl) }
    unsafe self.ssl = unsafe ssl
    self.owner = owner
    self.peer = peer
    self.recordsPerKey = recordsPerKey
    recordsLeft = recordsPerKey
    unsafe SSL_set_ex_data(ssl, 0, Unmanaged.passUnretained(self).toOpaque())
  }

  deinit {
    unsafe SSL_free(ssl)  // With the BIO.
    unsafe port.deallocate()
  }

  /// The session behind OpenSSL's object, in a callback.
  package static func of(_ ssl: OpaquePointer?) -> TLSSession? {
    guard let pointer = unsafe SSL_get_ex_data(ssl, 0) else { return nil }
    return unsafe Unmanaged<TLSSession>.fromOpaque(pointer).takeUnretainedValue()
  }

  /// The pointer, an `SSL`, is valid during the call.
  @safe
  package func use<Value>(_ body: (OpaquePointer) -> Value) -> Value {
    defer { withExtendedLifetime(self) {} }
    return unsafe body(ssl)
  }

  /// The protocol that both sides have agreed upon (ALPN); empty without one.
  package var applicationProtocol: [UInt8] {
    var chosen: UnsafePointer<UInt8>?
    var length: UInt32 = 0
    unsafe SSL_get0_alpn_selected(ssl, &chosen, &length)
    return unsafe Array(UnsafeBufferPointer(start: chosen, count: Int(length)))
  }

  // MARK: For the engine

  package func receive(_ bytes: UnsafeRawBufferPointer) {
    unsafe port.pointee.input = bytes.baseAddress
    unsafe port.pointee.left = bytes.count
  }

  package func shakeHands() -> SecureStep {
    clearErrors()
    let status = unsafe SSL_do_handshake(ssl)
    if status == 1 { return .done }
    switch unsafe SSL_get_error(ssl, status) {
    case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: return .needsMore
    default:
      problem = unsafe TLSProblem.ofHandshake(ssl, peer)
      return .failed
    }
  }

  package func read(
    into memory: UnsafeMutableRawBufferPointer
  ) -> (count: Int, then: SecureStep) {
    var filled = 0
    while filled < memory.count {
      clearErrors()
      let rest = unsafe UnsafeMutableRawBufferPointer(rebasing: memory[filled...])
      let count = unsafe SSL_read(ssl, rest.baseAddress, Int32(rest.count))
      if count > 0 {
        filled += Int(count)
        continue
      }
      switch unsafe SSL_get_error(ssl, count) {
      case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: return (filled, .needsMore)
      case SSL_ERROR_ZERO_RETURN: return (filled, .ended)
      default:
        problem = TLSProblem.last(hasPeer: true)
        return (filled, .failed)
      }
    }
    return (filled, .done)
  }

  package func write(_ bytes: UnsafeRawBufferPointer) -> Bool {
    // A new key is announced with the next bytes (SSL_key_update(3)). Without any, the connection
    // couldn't be finished.
    guard unsafe !bytes.isEmpty else { return true }
    changeKeyIfNeeded(bytes.count)
    var rest = unsafe bytes
    while unsafe !rest.isEmpty {
      clearErrors()
      let count = unsafe SSL_write(ssl, rest.baseAddress, Int32(rest.count))
      guard count > 0 else {
        problem = TLSProblem.last(hasPeer: true)
        return false
      }
      unsafe rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(Int(count)))
    }
    return true
  }

  /// The number of records that one key may encrypt is limited. The peer counts its own.
  private func changeKeyIfNeeded(_ bytes: Int) {
    recordsLeft -= 1 + bytes / Self.recordBytes
    guard recordsLeft < 0 else { return }
    recordsLeft = recordsPerKey
    if unsafe SSL_version(ssl) == TLS1_3_VERSION {
      _ = unsafe SSL_key_update(ssl, SSL_KEY_UPDATE_NOT_REQUESTED)
    }
  }

  package func finishWriting() {
    guard !isFinished, problem == nil else { return }
    isFinished = true
    clearErrors()
    _ = unsafe SSL_shutdown(ssl)
  }

  package func socketEnded() {
    problem =
      unsafe SSL_is_init_finished(ssl) == 1
      ? "the peer closed the connection without TLS's close_notify, so data may be missing"
      : "the peer closed the connection during the handshake"
  }
}

/// What OpenSSL says of a call is right only if no error is left from an earlier one. To look is
/// cheap; to clear all places for errors took a tenth of an echo's instructions.
private func clearErrors() {
  if ERR_peek_error() != 0 { ERR_clear_error() }
}
