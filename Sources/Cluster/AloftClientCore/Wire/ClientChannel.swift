package import AloftEngine
package import AloftLinks

/// One connection between a client and a node, on either side, encrypted if there are certificates.
/// Used on the connection's loop only.
@safe
package final class ClientChannel {
  package let loop: EventLoop
  package let id: ConnectionID
  private let session: ClusterTLSSession?
  private var isReady = false
  /// Why the encryption has failed, for the client's side: certificates are its own to look after.
  private(set) var problem: String?
  /// Frames for which there was no room, in their form on the wire, from `first` on.
  private var unsent: [[UInt8]] = []
  private var first = 0

  package init(_ loop: EventLoop, _ id: ConnectionID, session: ClusterTLSSession?) {
    self.loop = loop
    self.id = id
    self.session = session
  }

  /// In plain text, no value is unique to the connection.
  private static let unbound = [UInt8](repeating: 0, count: 32)

  /// The TLS handshake isn't complete.
  package var isShakingHands: Bool { session != nil && !isReady }

  /// The connection is established. `ready` is called, now or later, with a value that is unique to
  /// this connection, once frames may be sent. Returns a problem, if there is one.
  package func begin(_ ready: ([UInt8]) -> Void) -> ClientRefusal? {
    if session != nil { return encrypt(ready) }
    isReady = true
    ready(Self.unbound)
    return nil
  }

  private func encrypt(_ ready: ([UInt8]) -> Void) -> ClientRefusal? {
    guard let session else { return nil }
    switch unsafe session.shakeHands({ _ = unsafe write($0) }) {
    case .needsMore: return nil
    case .failed(let problem):
      self.problem = problem
      return .encryption
    case .done(let binding):
      isReady = true
      ready(binding)
      return nil
    }
  }

  /// Bytes have arrived; `plain` is called with them, decrypted, and returns false if they can't be
  /// right. Returns a problem, if there is one.
  package func received(
    _ bytes: UnsafeRawBufferPointer, ready: ([UInt8]) -> Void,
    _ plain: (UnsafeRawBufferPointer) -> Bool
  ) -> ClientRefusal? {
    guard let session else {
      return unsafe plain(bytes) ? nil : .malformed
    }
    unsafe session.receive(bytes)
    if !isReady, let problem = encrypt(ready) { return problem }
    guard isReady else { return nil }
    var isWellFormed = true
    problem = unsafe session.read { bytes in
      isWellFormed = unsafe plain(bytes)
      return isWellFormed
    }
    if problem != nil { return .encryption }
    return isWellFormed ? nil : .malformed
  }

  // MARK: Sending

  /// Sends a frame, now or as soon as the peer has read the previous ones. Returns false when the
  /// connection has ended.
  @discardableResult
  package func send(_ frame: [UInt8]) -> Bool {
    unsafe frame.withUnsafeBytes { bytes in
      guard let session else { return unsafe write(bytes) }
      var isOpen = true
      let isWritten = unsafe session.write(bytes) { isOpen = unsafe write($0) }
      return isWritten && isOpen
    }
  }

  private func write(_ bytes: UnsafeRawBufferPointer) -> Bool {
    if !isBlocked {
      switch unsafe loop.writer.write(id, bytes) {
      case .accepted: return true
      case .closed: return false
      case .wouldBlock: break
      }
    }
    unsafe unsent.append(Array(bytes))
    return true
  }

  /// Frames wait until the peer has read the previous ones: `writable` follows.
  package var isBlocked: Bool { !unsent.isEmpty }

  /// There is room for some of the waiting frames.
  package func writable() {
    while first < unsent.count {
      let result = unsafe unsent[first].withUnsafeBytes { unsafe loop.writer.write(id, $0) }
      if result == .wouldBlock { break }
      unsent[first] = []
      first += 1
    }
    if first < unsent.count {
      guard first > unsent.count / 2 else { return }
      unsent.removeFirst(first)
      first = 0
      return
    }
    unsent = []
    first = 0
  }

  /// Whether fewer bytes than that are queued.
  package func hasQueuedLess(than bytes: Int) -> Bool {
    !isBlocked && loop.writer.queuedBytes(id) < bytes
  }
}
