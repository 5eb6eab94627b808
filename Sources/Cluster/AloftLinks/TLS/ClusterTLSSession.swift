import AloftEngine
import AloftQueue
import AloftTLSSession

/// The encryption of a link, or of a client's connection: `TLSSession` by the cluster's rules.
///
/// What is for the peer is passed on within each call, because the memory for it belongs to all
/// sessions of the context.
@safe
package final class ClusterTLSSession {
  package enum Step: Equatable {
    case needsMore
    /// The connection is encrypted. `binding` is unique to it, and known to both sides only.
    case done(binding: [UInt8])
    case failed(String)
  }

  /// Memory that a session needs during a call only.
  @safe
  final class Room {
    /// Four TLS records, because ours span them.
    private static let plainBytes = 64 << 10
    /// What a full block becomes. Larger messages need more for a moment.
    let output = SecureOutput(usualBytes: 80 << 10)
    let plain = UnsafeMutableRawBufferPointer.allocate(
      byteCount: Room.plainBytes, alignment: 16)

    deinit { unsafe plain.deallocate() }
  }

  private let session: TLSSession
  private let room: Room
  /// What reading has made for the peer, such as an alert: it goes before the next write.
  private var unsent: [UInt8] = []

  init(_ session: TLSSession, _ room: Room) {
    self.session = session
    self.room = room
  }

  /// Takes bytes from the peer, for `shakeHands` and `read`, which have to use them up before the
  /// caller's memory ends.
  package func receive(_ bytes: UnsafeRawBufferPointer) { unsafe session.receive(bytes) }

  /// Continues the handshake; `send` is called with what is for the peer, if there is anything.
  package func shakeHands(_ send: (UnsafeRawBufferPointer) -> Void) -> Step {
    let step = session.shakeHands()
    unsafe passOutput(to: send)
    return switch step {
    case .needsMore: .needsMore
    case .done, .ended: finish()
    case .failed: .failed(session.problem ?? "the connection was closed")
    }
  }

  private func finish() -> Step {
    guard session.applicationProtocol == ClusterTLSContext.protocolName else {
      return .failed("the peer doesn't use the protocol aloft/1")
    }
    guard let binding = ClusterTLSContext.binding(of: session) else {
      return .failed("no key material")
    }
    return .done(binding: binding)
  }

  /// Passes the decrypted bytes to `body`, until there are no more or it returns false; returns a
  /// problem, if there is one.
  package func read(_ body: (UnsafeRawBufferPointer) -> Bool) -> String? {
    // What isn't read now lies in memory that is about to end.
    defer { unsafe session.receive(UnsafeRawBufferPointer(start: nil, count: 0)) }
    while true {
      let (count, then) = unsafe session.read(into: room.plain)
      unsafe passOutput { unsafe unsent += $0 }
      if count > 0, unsafe !body(UnsafeRawBufferPointer(rebasing: room.plain[..<count])) {
        return nil
      }
      switch then {
      case .done: continue
      case .needsMore, .ended: return nil
      case .failed: return session.problem
      }
    }
  }

  /// Encrypts bytes, and passes the result to `send`; returns false when the connection is broken.
  package func write(_ bytes: UnsafeRawBufferPointer, _ send: (UnsafeRawBufferPointer) -> Void)
    -> Bool
  {
    if !unsent.isEmpty {
      unsafe unsent.withUnsafeBytes { unsafe room.output.append($0) }
      unsent = []
    }
    let isWritten = unsafe session.write(bytes)
    unsafe passOutput(to: send)
    return isWritten
  }

  /// Encrypts bytes to a block; nil when the connection is broken.
  func seal(_ bytes: UnsafeRawBufferPointer) -> MessageBlock? {
    var block: MessageBlock?
    let isWritten = unsafe write(bytes) { sealed in
      let made = MessageBlock.allocate(count: sealed.count)
      unsafe made.header.pointee.bytes.copyMemory(
        from: sealed.baseAddress!, byteCount: sealed.count)
      block = made
    }
    if !isWritten, let made = block {
      MessageBlock.release(made)
      return nil
    }
    return block
  }

  private func passOutput(to send: (UnsafeRawBufferPointer) -> Void) {
    guard room.output.count > 0 else { return }
    unsafe send(room.output.take())
    room.output.trim()
  }
}
